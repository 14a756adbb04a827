{{- $name := include "slim-cp.clusterSecret" . }}
{{- if and $name (not .Values.tls.clusterSecret) -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "slim-cp.metadata" (list . "-cluster-tls") | nindent 2 }}
  annotations: {{- include "slim-cp.pruneLast" . | nindent 4 }}
type: kubernetes.io/tls
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace $name).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- /* The authority signs this one certificate. Its key is not kept. */}}
  {{- $ca := genCAWithKey "slim-cp replicas" 3650 (genPrivateKey "ecdsa") }}
  {{- $certificate := genSignedCertWithKey "slim-cp" nil (list (print "*." (include "slim-cp.domain" .))) 3650 $ca (genPrivateKey "ecdsa") }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  {{- end }}
{{- end }}
