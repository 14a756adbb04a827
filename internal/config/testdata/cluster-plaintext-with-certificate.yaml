cluster:
  data_dir: /d
  endpoint: "10.0.0.1:20053"
  insecure: true
  tls: {source: {type: file, cert: /c, key: /k}, reload_interval: 1m}
# warning: 5: cluster.tls: the certificates are not used: insecure: true means plaintext
