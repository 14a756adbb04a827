apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [secret.yaml, chart.yaml{{if .HasLinksService}}, links.yaml{{end}}, networkpolicy.yaml] # chart.yaml is the output of "helm template" with values.yaml.
{{- if .Sidecar}}
patches:
  - path: patch.yaml
    target: {kind: Deployment|DaemonSet}
  - patch: |
      - {op: replace, path: /spec/template/spec/initContainers/0/image, value: {{quote .Image}}}
    target: {kind: Deployment|DaemonSet}
{{- end}}
