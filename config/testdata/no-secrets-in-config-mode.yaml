topology:
  registration_auth: {type: shared_secret}
  links: [{domain: hub, neighbors: ["*"]}]
# warning: 2: topology.registration_auth: no secrets: only groups that "slim-cp group add" or an invitation has given one can register
