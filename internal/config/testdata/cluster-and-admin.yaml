cluster:
  name: cp-1
  data_dir: /var/lib/plane
  endpoint: 0.0.0.0:20053
  advertise: cp-1.example:20053
  site_address: cp-1.example:20052
  tls:
    source: {type: file, cert: /c, key: /k}
    client_ca: {type: file, path: /ca}
  bootstrap_expect: 3
  strict_init: true
  join: [cp-2.example:20053]
  raft: {heartbeat_timeout: 250ms, election_timeout: 250ms, leader_lease_timeout: 200ms, snapshot_threshold: 100}
  autopilot: {stabilization_time: 1s, dead_server_cleanup: false, dead_after: 2h, min_quorum: 5}
  snapshots: {interval: 10m, retain: 2, path: /backup}
admin: {endpoint: "127.0.0.1:20054"}
