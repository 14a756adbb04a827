{{- if include "slim-site.hasPolicy" . -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "slim-site.metadata" (list . "") | nindent 2 }}
spec:
  podSelector: {matchLabels: {{ include "slim-site.selector" . }}}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {}}] # the site's own namespace
    {{- if .Values.links.externalEndpoint }}
    - ports: [{port: {{ int .Values.links.port }}}]
    {{- end }}
    {{- /* A rule with an empty list of peers would let everybody in. */}}
    {{- with (.Values.networkPolicy).applications }}
    - ports: [{port: {{ include "slim-site.port" $.Values.node.listen }}}]
      from: {{ toJson . }}
    {{- end }}
    {{- with (.Values.networkPolicy).monitoring }}
    - ports: [{port: 46361}]
      from: {{ toJson . }}
    {{- end }}
{{- end }}
