# Every group is linked with the group "hub". After a change, run "slim-cp topology apply fleet.yaml".
topology:
  links: [{group: hub, neighbors: ["*"]}]
  registration_auth: {type: shared_secret}
