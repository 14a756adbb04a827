northbound:
  endpoint: "0.0.0.0:20051"

southbound:
  - endpoint: "0.0.0.0:20052"
  - endpoint: "0.0.0.0:20053"
    tls:
# error: 1: northbound.tls: no certificate: write northbound.tls.insecure: true for plaintext, or name a certificate: northbound.tls.source: {type: file, cert: …, key: …}
# error: 5: southbound[0].tls: no certificate: write southbound[0].tls.insecure: true for plaintext, or name a certificate: southbound[0].tls.source: {type: file, cert: …, key: …}
# error: 7: southbound[1].tls: no certificate: write southbound[1].tls.insecure: true for plaintext, or name a certificate: southbound[1].tls.source: {type: file, cert: …, key: …}
