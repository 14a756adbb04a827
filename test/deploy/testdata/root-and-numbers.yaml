# Values that Kubernetes would not take as they are written.
image: {tag: 20260101}
securityContext: {runAsUser: 0, runAsGroup: 0}
podAnnotations: {prometheus.io/port: 50054, prometheus.io/scrape: true, build: 20260101}
podLabels: {version: 2, canary: false}
nodeSelector: {dedicated: true}
service: {annotations: {example.org/idle-timeout: 3600}}
serviceAccount: {annotations: {example.org/token-expiration: 86400}}
env: [{name: GOMAXPROCS, value: 2}]
updateStrategy: {type: OnDelete}
spire: {enabled: true, useCSIDriver: true}
config:
  southbound: {endpoint: "0.0.0.0:50052", tls: {source: {type: spire, socket_path: /run/spire/agent-sockets/api.sock}}}
