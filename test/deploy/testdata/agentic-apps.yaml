# The values of agntcy/agentic-apps, slim-multicluster.
replicaCount: 1
config:
  northbound: {httpHost: 0.0.0.0, httpPort: "{{ .Values.service.north.port }}"}
  southbound: {httpHost: 0.0.0.0, httpPort: "{{ .Values.service.south.port }}"}
  database: {filePath: ""}
  logging: {level: DEBUG}
  reconciler: {maxRequeues: 15, maxNumOfReconciles: 1000}
spire: {enabled: false, trustedDomains: []}
env: [{name: NB_API_HTTP_HOST, value: 0.0.0.0}, {name: SB_API_HTTP_HOST, value: 0.0.0.0}]
service: {type: ClusterIP, south: {port: 50052}, north: {port: 50051}}
ingressSouth:
  enabled: true
  className: nginx-internal
  annotations:
    cert-manager.io/cluster-issuer: letsencrypt
    nginx.ingress.kubernetes.io/backend-protocol: GRPC
    nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "3600"
    nginx.ingress.kubernetes.io/proxy-stream-timeout: "3600"
    nginx.ingress.kubernetes.io/server-snippet: |
      grpc_socket_keepalive on;
      keepalive_timeout 3600s;
      grpc_read_timeout 3600s;
      grpc_send_timeout 3600s;
      client_header_timeout 60m;
      client_body_timeout 60m;
      http2_max_requests 10000;
      http2_max_concurrent_streams 128;
    nginx.ingress.kubernetes.io/ssl-redirect: "true"
    nginx.ingress.kubernetes.io/use-regex: "true"
  hosts: [{host: control-plane-south-public-address, paths: [{path: /, pathType: Prefix}]}]
  tls: [{secretName: slim-control-plane-south-tls, hosts: [control-plane-south-public-address]}]
ingressNorth:
  enabled: true
  className: nginx-internal
  annotations:
    cert-manager.io/cluster-issuer: letsencrypt
    nginx.ingress.kubernetes.io/ssl-redirect: "true"
    nginx.ingress.kubernetes.io/backend-protocol: GRPC
    nginx.ingress.kubernetes.io/use-regex: "true"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "3600"
    nginx.ingress.kubernetes.io/server-snippet: |
      grpc_socket_keepalive on;
      client_header_timeout 60m;
      client_body_timeout 60m;
  hosts: [{host: control-plane-north-public-address, paths: [{path: /, pathType: Prefix}]}]
  tls: [{secretName: slim-control-plane-north-tls, hosts: [control-plane-north-public-address]}]
resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {cpu: 500m, memory: 512Mi}
