apiVersion: v1
kind: ConfigMap
metadata: {{- include "slim-site.metadata" (list . "") | nindent 2 }}
data:
  config.yaml: |
    {{- include "slim-site.nodeFile" . | nindent 4 }}
