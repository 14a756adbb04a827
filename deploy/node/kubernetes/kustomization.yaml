# Adds a sidecar to each pod of upstream's node chart. docs/kubernetes-values.md has the commands.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [chart.yaml, networkpolicy.yaml] # chart.yaml is the output of "helm template" with values.yaml
images: [{name: slim-cp, newName: slim-cp, newTag: 0.11.0}] # where you pushed the result of "make image"
patches:
  - path: patch.yaml
    target: {kind: Deployment|DaemonSet}
  # With spire.enabled in values.yaml, add:
  # - {path: spire.yaml, target: {kind: Deployment|DaemonSet}}
