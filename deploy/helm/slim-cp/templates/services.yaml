{{- $ports := include "slim-cp.ports" . | fromYaml -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "slim-cp.metadata" (list . "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{ include "slim-cp.texts" . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "slim-cp.selector" . | nindent 4 }}
  ports:
    {{- range concat $ports.north $ports.south }}
    - {name: {{ quote .name }}, port: {{ .port }}, targetPort: {{ quote .name }}}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "slim-cp.metadata" (list . "-replicas") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # replicas must find each other before they are ready
  selector: {{- include "slim-cp.selector" . | nindent 4 }}
  ports:
    - {name: cluster, port: 50053, targetPort: cluster}
    - {name: admin, port: 50054, targetPort: admin}
{{- with .Values.southboundService }}
{{- if .enabled }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "slim-cp.metadata" (list $ "-southbound") | nindent 2 }}
  {{- with .annotations }}
  annotations: {{ include "slim-cp.texts" . }}
  {{- end }}
spec:
  type: {{ .type | default "LoadBalancer" }}
  {{- with .loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- include "slim-cp.selector" $ | nindent 4 }}
  ports:
    {{- range $ports.south }}
    - {name: {{ quote .name }}, port: {{ .port }}, targetPort: {{ quote .name }}}
    {{- end }}
{{- end }}
{{- end }}
