{{- $port := include "slim-site.port" .Values.node.listen -}}
# Applications connect here, and the nodes find their peers by it. The port has no authentication.
apiVersion: v1
kind: Service
metadata: {{- include "slim-site.metadata" (list . "") | nindent 2 }}
spec:
  type: ClusterIP
  selector: {{ include "slim-site.selector" . }}
  ports: [{name: applications, port: {{ $port }}, targetPort: {{ include "slim-site.targetPort" . }}}]
{{- $links := .Values.links }}
{{- if $links.externalEndpoint }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "slim-site.metadata" (list . "-links") | nindent 2 }}
  {{- with $links.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ $links.service.type }}
  {{- if eq $links.service.type "LoadBalancer" }}
  externalTrafficPolicy: Local # By their addresses the sidecar keeps a flood from crowding sites out.
  {{- end }}
  ipFamilyPolicy: PreferDualStack
  selector: {{ include "slim-site.selector" . }}
  ports: [{name: links, port: {{ include "slim-site.port" $links.externalEndpoint }}, targetPort: {{ int $links.port }}}]
{{- end }}
