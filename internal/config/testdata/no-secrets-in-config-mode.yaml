topology:
  registration_auth: {type: shared_secret}
  links: [{domain: hub, neighbors: ["*"]}]
# Invitations give the groups their secrets, so there is no warning.
