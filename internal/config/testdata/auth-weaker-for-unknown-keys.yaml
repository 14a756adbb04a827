southbound:
  - endpoint: 0.0.0.0:20052
    tls: {insecure: true}
    auth: {type: none, username: joe, password: secret}
  - endpoint: 0.0.0.0:20053
    tls: {insecure: true}
    auth: {type: jwt, claim: {aud: [x]}, claims: {audiance: [x]}, leeway: 3s, key: {type: autoresolve}, policy: {cell: "true", cel: "true"}}
  - endpoint: 0.0.0.0:20054
    tls: {insecure: true}
    auth: {type: spire, socket_path: /run/agent.sock, trust_domain: [example.org]}
# error: 4: southbound[0].auth.username: unknown key: accepted: type
# error: 4: southbound[0].auth.password: unknown key: accepted: type
# error: 7: southbound[1].auth.claim: unknown key: accepted: ca_file, claims, duration, key, policy, subject_binding, type; did you mean claims?
# error: 7: southbound[1].auth.claims.audiance: unknown key: accepted: aud, audience, audiences, custom_claims, iss, issuer, sub, subject; did you mean audience?
# error: 7: southbound[1].auth.leeway: unknown key: accepted: ca_file, claims, duration, key, policy, subject_binding, type
# error: 7: southbound[1].auth.policy.cell: unknown key: accepted: cel, rego, rego_file; did you mean cel?
# error: 7: southbound[1].auth.policy: accepted: one of rego, rego_file, cel
# error: 10: southbound[2].auth.trust_domain: unknown key: accepted: jwt_audiences, socket_path, target_spiffe_id, trust_domains, type; did you mean trust_domains?
# warning: 7: southbound[1].auth: passwords and tokens are sent in plaintext: use tls
# warning: 10: southbound[2].auth: passwords and tokens are sent in plaintext: use tls
