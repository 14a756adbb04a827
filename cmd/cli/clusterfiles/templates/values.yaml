# "slim-cp config generate" writes these values for the chart slim-cp.
# Put your own values into own-values.yaml, and your own settings into all-replicas.yaml.
replicaCount: {{.Pods}}
image: {repository: "{{.Repository}}", tag: "{{.Tag}}"}
# A port-forward to the port 50055 would make any reader an administrator. Only "kubectl exec" reaches a socket.
localListener: {socket: true}
# This Service has only the port for sites. "config generate --address" turns it on.
southboundService: {enabled: {{.Published}}}
# The scheduled snapshots get a volume of their own. Kubernetes takes this only at the installation.
snapshots: {size: 10Gi}
# New keys restart the pods, one by one.
podAnnotations: {checksum/keys: "{{.SecretSum}}"}
extraSecret: {name: slim-control-keys, mountPath: {{.MountedAt}}}
{{.Config -}}
