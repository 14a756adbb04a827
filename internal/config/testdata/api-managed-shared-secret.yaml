northbound:
  endpoint: "127.0.0.1:20051"
  tls: {insecure: true}
southbound:
  endpoint: "127.0.0.1:20052"
  tls: {insecure: true}
topology:
  registration_auth:
    type: shared_secret
    secrets: {}
