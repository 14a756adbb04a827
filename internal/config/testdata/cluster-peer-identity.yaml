cluster:
  data_dir: /var/lib/slim-cp
  advertise: cp-1.example:50053
  tls:
    source: {type: file, cert: /c, key: /k}
    client_ca: {type: file, path: /ca}
    peer_identity:
      mode: strict
      names: ["*.example", "{name}.example"]
# error: 8: cluster.tls.peer_identity.mode: value "strict": accepted: off, require, warn
# error: 9: cluster.tls.peer_identity.names[0]: value "*.example": accepted: a DNS name or a URI without wildcards, with {name} for the name of the replica
