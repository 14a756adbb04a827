topologyy: {}
topology:
  segment: []
  links:
    - {group: a, neighbours: [b], neighbors: [b]}
  registration_auth: {type: shared_secret, secrets: {a: "0123456789abcdef0123456789abcdef"}, secert: {}}
Reconciler: {}
# error: 1: topologyy: unknown key: accepted: admin, audit, cluster, database, encryption, enforce_node_connection, guard, limits, local_socket, names, northbound, reconciler, sessions, southbound, topology, tracing; did you mean topology?
# error: 3: topology.segment: unknown key: accepted: links, registration_auth, segments, segments-template; did you mean segments?
# error: 5: topology.links[0].neighbours: unknown key: accepted: domain, group, name, neighbors; did you mean neighbors?
# error: 6: topology.registration_auth.secert: unknown key: accepted: secrets, type; did you mean secrets?
# warning: 7: Reconciler: unknown key, ignored; did you mean reconciler?
