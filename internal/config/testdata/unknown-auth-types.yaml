southbound:
  endpoint: 0.0.0.0:20052
  tls: {source: {type: vault}}
  auth: {type: kerberos}
topology: {registration_auth: {type: token}}
# error: 3: southbound.tls.source.type: value "vault": accepted: file, none, pem, spire
# error: 4: southbound.auth.type: value "kerberos": accepted: basic, jwt, none, oidc, spire
# error: 5: topology.registration_auth.type: value "token": accepted: none, shared_secret, spire
