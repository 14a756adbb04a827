cluster:
  data_dir: /var/lib/slim-cp
  advertise: cp-1.example:50053
  tls:
    source: {type: file, cert: /c, key: /k}
    client_ca: {type: file, path: /ca}
    peer_identity: {mode: off, names: ["spiffe://example.org/slim-cp/{name}"]}
