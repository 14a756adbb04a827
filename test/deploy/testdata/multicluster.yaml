# The values of agntcy/slim, deployments/multicluster.
replicaCount: 1
image:
  repository: "ghcr.io/agntcy/slim/control-plane"
  pullPolicy: IfNotPresent
  tag: ""
imagePullSecrets: []
nameOverride: ""
fullnameOverride: "slim-control"
config:
  northbound:
    httpHost: 0.0.0.0
    httpPort: "{{ .Values.service.north.port }}"
  southbound:
    httpHost: 0.0.0.0
    httpPort: "{{ .Values.service.south.port }}"
    tls:
      useSpiffe: true
    spire:
      socketPath: "unix:///run/spire/agent-sockets/api.sock"
  logging:
    level: DEBUG
spire:
  enabled: true
service:
  type: LoadBalancer
  south:
    port: 50052
  north:
    port: 50051
