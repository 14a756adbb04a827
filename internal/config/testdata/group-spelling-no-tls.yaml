northbound:
  endpoint: 0.0.0.0:20051
  tls: {insecure: true}
southbound:
  endpoint: 0.0.0.0:20052
topology:
  links:
  - group: '*'
    neighbors:
    - '*'
# error: 4: southbound.tls: no certificate: write southbound.tls.insecure: true for plaintext, or name a certificate: southbound.tls.source: {type: file, cert: …, key: …}
