topology:
  registration_auth:
    type: shared_secret
    secrets:
      berlin: [keep, keep, keep]
      paris: [keep, short]
# error: 5: topology.registration_auth.secrets.berlin: value (hidden): accepted: a secret, or a list of the new and the old one
# error: 6: topology.registration_auth.secrets.paris[1]: value (hidden): accepted: a string of at least 32 bytes
