1: one
"with space": 1
northBound: {}
# warning: 1: 1: unknown key, ignored
# warning: 2: "with space": unknown key, ignored
# error: 3: northBound: unknown key: accepted: admin, audit, cluster, database, encryption, enforce_node_connection, guard, limits, local_socket, names, northbound, reconciler, sessions, southbound, topology, tracing; did you mean northbound?
