southbound:
  endpoint: 0.0.0.0:20052
  tls: {source: , client_ca: }
  auth:
topology: {registration_auth: }
# error: 3: southbound.tls.source: no value: accepted: a map with the key type: file, none, pem, spire
# error: 3: southbound.tls.client_ca: no value: accepted: a map with the key type: file, none, pem, spire
# error: 4: southbound.auth: no value: accepted: a map with the key type: basic, jwt, none, oidc, spire
# error: 5: topology.registration_auth: no value: accepted: a map with the key type: none, shared_secret, spire
