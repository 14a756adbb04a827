# The port for applications has no authentication, so only pods of this namespace reach it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: slim}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: slim, app.kubernetes.io/instance: slim}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {}}] # Add the namespaces of your applications and of Prometheus.
{{- if .External}}
    - ports: [{port: {{.LinkPort}}}] # links
{{- end}}
