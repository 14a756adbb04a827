# The file of all three replicas. Each takes its name from its container's host name.
northbound:
  - {endpoint: "0.0.0.0:50051", tls: {insecure: true}}        # role operator
  - {endpoint: "unix:///tmp/api.sock", tls: {insecure: true}} # role admin
southbound:
  endpoint: "0.0.0.0:50052"
  tls:
    source: {type: file, cert: /etc/slim-cp/tls/southbound.pem, key: /etc/slim-cp/tls/southbound.key}
cluster:
  data_dir: /var/lib/slim-cp
  advertise: "${env:HOSTNAME}:50053"
  tls:
    source: {type: file, cert: /etc/slim-cp/tls/cluster.pem, key: /etc/slim-cp/tls/cluster.key}
    client_ca: {type: file, path: /etc/slim-cp/tls/cluster-ca.pem}
    peer_identity: {mode: require}
  bootstrap_expect: 3
  join: ["cp-1:50053", "cp-2:50053", "cp-3:50053"]
admin: {endpoint: "0.0.0.0:50054"}
topology: {links: [{group: "*", neighbors: ["*"]}]}
