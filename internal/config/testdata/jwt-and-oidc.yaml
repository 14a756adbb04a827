northbound:
  endpoint: 0.0.0.0:20051
  tls: {insecure: true}
  auth:
    type: oidc
    issuer_url: https://issuer.example
    audience: plane
    client_id: unused
    policy: {rego: "allow = true", cel: "true"}
southbound:
  endpoint: 0.0.0.0:20052
  tls: {insecure: true}
  auth:
    type: jwt
    claims: {audience: [plane], iss: me, custom_claims: {a: b}}
    key: {type: decoding, algorithm: ES256, format: der, key: {}}
# warning: 4: northbound.auth: passwords and tokens are sent in plaintext: use tls
# warning: 13: southbound.auth: passwords and tokens are sent in plaintext: use tls
# error: 9: northbound.auth.policy: accepted: one of rego, rego_file, cel
# error: 16: southbound.auth.key.format: value "der": accepted: jwk, jwks, pem
# error: 16: southbound.auth.key.key: accepted: one of data, file
