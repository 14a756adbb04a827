# The values of agntcy/csit, integrations/agntcy-slim/topology.
replicaCount: 1
image: {repository: ghcr.io/agntcy/slim/control-plane, pullPolicy: IfNotPresent, tag: ""}
fullnameOverride: slim-control
config:
  northbound: {endpoint: "0.0.0.0:{{ .Values.service.north.port }}"}
  southbound: {endpoint: "0.0.0.0:{{ .Values.service.south.port }}"}
  tracing: {log_level: debug}
  topology: {links: [{group: "*", neighbors: ["*"]}]}
spire: {enabled: false}
service: {type: ClusterIP, south: {port: 50052}, north: {port: 50051}}
