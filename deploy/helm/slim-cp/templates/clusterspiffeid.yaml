{{- if .Values.spire.enabled -}}
apiVersion: spire.spiffe.io/v1alpha1
kind: ClusterSPIFFEID
metadata:
  name: {{ include "slim-cp.name" . }}
  labels: {{- include "slim-cp.selector" . | nindent 4 }}
spec:
  className: {{ quote .Values.spire.className }}
  namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}
  podSelector:
    matchLabels: {{- include "slim-cp.selector" . | nindent 6 }}
  workloadSelectorTemplates: ["k8s:sa:{{ include "slim-cp.serviceAccount" . }}"]
  # Nodes know upstream's control plane by this id and this name.
  {{- $domain := "{{ .TrustDomain }}" }}
  spiffeIDTemplate: "spiffe://{{ $domain }}/ns/{{ .Release.Namespace }}/sa/slim-control"
  dnsNameTemplates: ["slim-control.{{ $domain }}"]
  autoPopulateDNSNames: true
  {{- with .Values.spire.trustedDomains }}
  federatesWith: {{ toJson . }}
  {{- end }}
{{- end }}
