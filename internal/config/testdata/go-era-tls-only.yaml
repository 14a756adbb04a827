southbound:
  endpoint: "0.0.0.0:20052"
  tls: {certFile: /certs/tls.crt}
# error: 3: southbound.tls.certFile: a key of the control plane before 1.5, no longer read: write southbound.tls.source: {type: file, cert: …, key: …}
