{{- include "slim-cp.check" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "slim-cp.configMap" . }}
  {{- include "slim-cp.namespaceAndLabels" . | nindent 2 }}
  annotations: {{- include "slim-cp.pruneLast" . | nindent 4 }}
data: {{- include "slim-cp.configData" . | nindent 2 }}
