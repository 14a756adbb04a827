{{- if .Values.serviceAccount.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "slim-cp.serviceAccount" . }}
  {{- include "slim-cp.namespaceAndLabels" . | nindent 2 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{ include "slim-cp.texts" . }}
  {{- end }}
{{- end }}
