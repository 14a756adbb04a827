northbound:
  endpoint: 127.0.0.1:20051
  tls: {insecure: true}
  auth: {type: spire, socket_path: /run/agent.sock}
  roles: {admin: {claims: {groups: [platform]}}}
southbound:
  endpoint: 127.0.0.1:20052
  tls: {insecure: true}
  auth:
    type: jwt
    subject_binding: enforce
    key: {type: decoding, algorithm: ES256, key: {file: issuer.pem}}
# warning: 5: northbound.roles: the claims of admin never match: only callers by jwt or oidc have claims
# warning: 9: southbound.auth: no claims.audience: tokens that name an audience are not accepted, and nodes with such tokens wait: write claims: {audience: [NAME]}
# warning: 11: southbound.auth.subject_binding: no effect: only the keys of a file of the format jwks have owners
