southbound:
  endpoint: 0.0.0.0:20052
  tls: {source: {type: file, cert: /c}, client_ca: {type: file}, tls_version: tls1.1}
# error: 3: southbound.tls.source.key: missing: accepted: the path of a file
# error: 3: southbound.tls.client_ca.path: missing: accepted: the path of a file
# error: 3: southbound.tls.tls_version: value "tls1.1": accepted: tls1.2, tls1.3
