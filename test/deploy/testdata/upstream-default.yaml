# The defaults of upstream's chart 2.2.0.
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
    - endpoint: "0.0.0.0:{{ (index .Values.service.north 0).port }}"
      tls:
        insecure: true
  southbound:
    - endpoint: "0.0.0.0:{{ (index .Values.service.south 0).port }}"
      tls:
        insecure: true
  database:
    type: sqlite
    path: /db/controlplane.db
  tracing:
    log_level: debug
  reconciler:
    max_requeues: 15
    workers: 4
  topology: {}
spire:
  enabled: false
  trustedDomains: []
env:
  - name: NB_API_HTTP_HOST
    value: "0.0.0.0"
  - name: SB_API_HTTP_HOST
    value: "0.0.0.0"
serviceAccount:
  create: true
  automount: true
  annotations: {}
  name: ""
podAnnotations: {}
podLabels: {}
podSecurityContext: {}
securityContext: {}
service:
  type: ClusterIP
  north:
    - port: 50051
      name: north
  south:
    - port: 50052
      name: south
persistence:
  enabled: true
  existingClaim: ""
  accessModes:
    - ReadWriteOnce
  size: 1Gi
  storageClass: ""
ingressNorth:
  enabled: false
  servicePort: ""
  className: ""
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: "GRPC"
  hosts:
    - host: chart-example.local
      paths:
        - path: /
          pathType: ImplementationSpecific
  tls: []
  basicAuth:
    enabled: false
    existingBasicAuthSecret: ""
    realm: ""
ingressSouth:
  enabled: false
  servicePort: ""
  className: ""
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: "GRPC"
  hosts:
    - host: chart-example.local
      paths:
        - path: /
          pathType: ImplementationSpecific
  tls: []
  basicAuth:
    enabled: false
    existingBasicAuthSecret: ""
    realm: ""
resources: {}
autoscaling:
  enabled: false
  minReplicas: 1
  maxReplicas: 100
  targetCPUUtilizationPercentage: 80
volumes: []
volumeMounts: []
nodeSelector: {}
tolerations: []
affinity: {}
