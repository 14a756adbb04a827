topology:
  registration_auth:
    type: shared_secret
    secrets:
      short: "thirty-one bytes are not enough"
      number: 12345678901234567890123456789012345
      "a:b": "a-secret-that-is-long-enough-for-hmac-256"
  links: [{domain: hub, neighbors: ["*"]}]
# error: 5: topology.registration_auth.secrets.short: value (hidden): accepted: a string of at least 32 bytes
# error: 6: topology.registration_auth.secrets.number: value (hidden): accepted: a string of at least 32 bytes
# error: 7: topology.registration_auth.secrets.a:b: no token can name this group: accepted: 1 to 253 bytes, no "/" or ":", no white space or control characters, not "*"
