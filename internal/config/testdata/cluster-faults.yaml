cluster:
  name: "-cp"
  data_dir: /d
  endpoint: unix:///run/plane.sock
  bootstrap_expect: 3
  raft: {heartbeat_timeout: 100ms, election_timeout: 50ms}
  snapshots: {retain: 0}
  insecure: true
  tls: {source: {type: file, cert: /c, key: /k}}
# error: 2: cluster.name: value "-cp": accepted: 1 to 63 letters, digits, dots, hyphens and underscores, a letter or digit first
# error: 4: cluster.endpoint: the cluster port is no unix socket: accepted: IP:PORT, [IPv6]:PORT or HOST:PORT
# error: 5: cluster.bootstrap_expect: no join list: accepted: 0, or the number of replicas with their addresses in join
# error: 6: cluster.raft: leader_lease_timeout 100ms, heartbeat_timeout 100ms, election_timeout 50ms: accepted: 5ms or more, none less than the one before
# error: 7: cluster.snapshots.retain: value "0": accepted: a whole number from 1 to 2147483647
# warning: 9: cluster.tls: the certificates are not used: insecure: true means plaintext
