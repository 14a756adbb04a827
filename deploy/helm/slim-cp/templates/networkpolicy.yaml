{{- if .Values.networkPolicy.enabled }}
{{- $ports := include "slim-cp.ports" . | fromYaml -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "slim-cp.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "slim-cp.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        {{- range $ports.south }}
        - port: {{ .port }}
        {{- end }}
    - ports: [{port: 50053}]
      from:
        - podSelector:
            matchLabels: {{- include "slim-cp.selector" . | nindent 14 }}
    {{- /* A rule with an empty list of peers would let everybody in. */}}
    {{- with .Values.networkPolicy.operators }}
    - ports:
        {{- range $ports.north }}
        - port: {{ .port }}
        {{- end }}
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - ports: [{port: 50054}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
