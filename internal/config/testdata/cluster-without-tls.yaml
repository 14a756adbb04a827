cluster:
  data_dir: /d
  endpoint: "10.0.0.1:20053"
  tls: {source: {type: file, cert: /c, key: /k}}
# error: 4: cluster.tls: the replicas prove themselves to each other: name a certificate and its CA, cluster.tls: {source: {type: file, cert: …, key: …}, client_ca: {type: file, path: …}}, or write cluster.insecure: true for plaintext
