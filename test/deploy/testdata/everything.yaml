# What the other files leave at its default.
replicaCount: 5
image: {repository: registry.example.org/slim-cp, tag: 1.2.3}
imagePullSecrets: [{name: registry}]
config:
  cluster: {raft: {max_log_bytes: 536870912}}
  database: {type: raft, path: /db/state}
  topology:
    segments-template: |
      {% for group in groups %}
      - name: {{ "{{" }} group | tojson }}
        links: []
      {% endfor %}
tls: {southboundSecret: for-nodes, clusterSecret: for-replicas}
localListener: {enabled: false}
service:
  annotations: {example.org/internal: "true"}
  north: [{port: 7001}, {name: public, port: 7002}]
  south: [{port: 7003}, {port: 7004}]
persistence: {size: 20Gi, storageClass: fast}
snapshots: {existingClaim: backups}
spire: {enabled: true, useCSIDriver: false, trustedDomains: [berlin.example]}
ingressNorth:
  enabled: true
  servicePort: public
  hosts: [{host: north.example.org}]
  basicAuth: {enabled: true, existingBasicAuthSecret: operators}
ingressSouth: {enabled: true, servicePort: 7004, hosts: [{host: south.example.org}]}
networkPolicy: {enabled: true, monitoring: []}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: control, operator: Exists}]}]
topologySpreadConstraints: [{maxSkew: 1, topologyKey: rack, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {team: platform}}}]
nodeSelector: {disk: ssd}
tolerations: [{key: control, operator: Exists}]
priorityClassName: high
livenessProbe: {tcpSocket: {port: admin}}
serviceAccount: {name: control, annotations: {example.org/role: control}}
podAnnotations: {example.org/owner: platform}
podLabels: {team: platform}
volumes: [{name: keys, secret: {secretName: keys}}]
volumeMounts: [{name: keys, mountPath: /keys}]
