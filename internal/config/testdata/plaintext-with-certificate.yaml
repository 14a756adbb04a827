southbound:
  endpoint: 0.0.0.0:20052
  tls: {insecure: true, source: {type: file, cert: /c, key: /k}}
# warning: 3: southbound.tls: the certificates are not used: insecure: true means plaintext
