{{- if .Values.serviceAccount.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "slim-cp.serviceAccount" . }}
  {{- include "slim-cp.namespaceAndLabels" . | nindent 2 }}
  {{- $own := .Values.serviceAccount.annotations | default dict }}
  annotations: {{ include "slim-cp.texts" (merge (deepCopy $own) (include "slim-cp.pruneLast" . | fromYaml)) }}
{{- end }}
