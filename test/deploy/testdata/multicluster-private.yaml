# The values of agntcy/slim, deployments/multicluster_private.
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
  logging:
    level: DEBUG
spire:
  enabled: false
  trustedDomains:
  - spiffe://cluster-a.example
  - spiffe://cluster-b.example
ingressSouth:
  enabled: true
  className: "nginx"
  annotations:
    cert-manager.io/cluster-issuer: selfsigned-issuer
    nginx.ingress.kubernetes.io/backend-protocol: "GRPC"
    nginx.ingress.kubernetes.io/use-regex: "true"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "3600"
    nginx.ingress.kubernetes.io/proxy-stream-timeout: "3600"
    nginx.ingress.kubernetes.io/ssl-redirect: 'true'
    nginx.ingress.kubernetes.io/server-snippet: |
      grpc_socket_keepalive on;
      keepalive_timeout 3600s;
      grpc_read_timeout 3600s;
      grpc_send_timeout 3600s;
      client_header_timeout 60m;
      client_body_timeout 60m;
      http2_max_requests 10000;
      http2_max_concurrent_streams 128;
  hosts:
    - host: slim-control.cluster-a.example
      paths:
        - path: /
          pathType: Prefix
          port: 50052
  tls:
    - secretName: slim-control-tls
      hosts:
        - slim-control.cluster-a.example
service:
  type: ClusterIP
  south:
    port: 50052
  north:
    port: 50051
