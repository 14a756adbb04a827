southbound:
  endpoint: unix:///run/a.sock
  tls: {source: {type: file, cert: /c, key: /k}}
# error: 3: southbound.tls: no TLS on a unix socket: accepted: southbound.tls.insecure: true
