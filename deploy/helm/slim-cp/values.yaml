# "slim-cp config generate --kubernetes" writes values for a cluster that is closed to strangers.
# With values of your own, say in config who may call: the chart does not render until then.
# Upstream's keys mean the same here.

# Three replicas survive one failure, five survive two.
# Before you lower it, run "slim-cp cluster remove" for the pods that will go.
replicaCount: 3

# An upgrade is refused if the rollout would stop a healthy pod while another is not ready.
# true: upgrade anyway.
upgradeWithPodsDown: false
# Before an upgrade changes anything, a pod with the new image and values checks the configuration.
# Under Argo CD, a Job checks instead that the sync does not prune the database of upstream's chart.
preflight: true
# Of the StatefulSet. With {type: OnDelete} you restart the pods yourself.
updateStrategy: {type: RollingUpdate}

image:
  repository: slim-cp # where you pushed the result of "make image"
  tag: ""             # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
# The name of the Service. It is upstream's, so nodes keep their configuration.
fullnameOverride: slim-control

# The configuration file (docs/config.md). Its strings are Helm templates: write {{ "{{" }} for {{.
# Operators: give northbound, with auth or tls.client_ca. Or set networkPolicy.enabled, and each
# port of service.north gets a plaintext listener.
# Nodes: give topology.registration_auth, and each port of service.south gets a listener. Or give southbound.
# The chart fills in the sections cluster, database and admin.
config:
  topology: {}

tls:
  # A Secret with tls.crt and tls.key for all southbound listeners. Set it in production:
  # without TLS, tokens can be read, and a replica that is killed can lose nodes before 3.6.1.
  southboundSecret: ""
  # A Secret with tls.crt, tls.key and ca.crt for the port between replicas. The certificate
  # is for servers and clients, and names *.slim-control-replicas.NAMESPACE.svc.
  # Default: the chart makes one at the first install, unless config.cluster names its own.
  # Set it if you deploy with "helm template" or Argo CD, which would make a new one each time.
  clusterSecret: ""

# A northbound listener on a Unix socket, which gives the role admin to "kubectl exec".
localListener:
  enabled: true
  port: 50055
  socket: true # false: the port on loopback, and so also "kubectl port-forward" and every container of the pod

# A Secret whose files config names, such as that of "slim-cp config generate --kubernetes".
extraSecret:
  name: ""
  mountPath: /keys

# It has the ports of operators and of nodes. To publish only the latter, use southboundService.
service:
  type: ClusterIP
  annotations: {}
  north: [{name: north, port: 50051}] # operators
  south: [{name: south, port: 50052}] # nodes

# A second Service, NAME-southbound, with the ports of service.south alone.
southboundService:
  enabled: false
  type: LoadBalancer # It must pass TCP through.
  annotations: {}
  loadBalancerSourceRanges: []

# A volume for each replica, at /db. Kubernetes does not let these values change later.
persistence:
  enabled: true     # false needs replicaCount 1
  existingClaim: "" # needs replicaCount 1
  startEmpty: false # true: do not take over the claim of upstream's chart
  accessModes: [ReadWriteOnce]
  size: 10Gi
  storageClass: ""

# Keeps the scheduled snapshots off that volume, in /snapshots/POD. Set size or existingClaim.
snapshots:
  size: ""          # a second volume for each replica; Kubernetes does not let it change later
  storageClass: ""
  existingClaim: "" # one ReadWriteMany volume for all replicas

# For a lost quorum, with replicaCount 0: a Job runs "slim-cp cluster recover" on one replica's volume.
recovery:
  replica: ""    # the name of the survivor's pod
  confirm: false # false: the Job only prints what it would do

# Registers the pods with SPIRE, and mounts the agent's socket. config says what uses it.
spire:
  enabled: false
  className: spire-spire
  trustedDomains: []
  socketDir: /spiffe-workload-api # in the container
  useCSIDriver: null              # true: the CSI driver; false: hostSocketPath; default: see below
  csiDriver: csi.spiffe.io
  # If config names a socket in this directory, the volume is mounted under this name, and by
  # default from the host. Otherwise the default is the CSI driver.
  hostSocketPath: /run/spire/agent-sockets

ingressNorth:
  enabled: false
  # The name or number of a port of service.north. Default: the first.
  servicePort: ""
  className: ""
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: GRPC
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "120"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "120"
  hosts: [] # [{host: NAME, paths: [{path: /, pathType: Prefix}]}]
  tls: []   # [{secretName: NAME, hosts: [NAME]}]
  basicAuth: {enabled: false, existingBasicAuthSecret: "", realm: ""}

# An ingress that ends TLS hides client certificates, and can lose nodes before 3.6.1.
# Prefer a Service of type LoadBalancer.
ingressSouth:
  enabled: false
  # The name or number of a port of service.south. Default: the first.
  servicePort: ""
  className: ""
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: GRPC
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "120"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "120"
  hosts: [] # [{host: NAME, paths: [{path: /, pathType: Prefix}]}]
  tls: []   # [{secretName: NAME, hosts: [NAME]}]
  basicAuth: {enabled: false, existingBasicAuthSecret: "", realm: ""}

# Only replicas reach the cluster port, and everybody the southbound ports.
networkPolicy:
  enabled: false
  operators: [{namespaceSelector: {matchLabels: {slim-cp-operators: "yes"}}}]   # northbound
  monitoring: [{namespaceSelector: {matchLabels: {slim-cp-monitoring: "yes"}}}] # admin port

# Evictions take one replica at a time.
podDisruptionBudget:
  enabled: true

# Default: replicas avoid each other's machines, and spread evenly over machines and, if
# they can, over zones. A podAntiAffinity or constraints of your own replace that.
affinity: {}
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""

# The Go runtime follows the limits. A CPU limit that throttles the leader causes elections.
# A resource without a request or a limit gets a request: 100m of CPU, 128Mi of memory.
resources: {}

# The probes ask /readyz and /livez, unless they name another handler. A full replica counts as ready.
# A liveness handler of your own must succeed once before the pod is ready.
readinessProbe: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2}
livenessProbe: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}

serviceAccount:
  create: true
  name: ""
  annotations: {}
  automount: false # slim-cp does not call Kubernetes

podAnnotations: {}
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

env: []
volumes: []
volumeMounts: []
