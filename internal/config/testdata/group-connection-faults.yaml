enforce_node_connection:
  groups:
    "*": {timeout: 1000}
    a: {keepalve: off}
    b: {test_dials: true}
    c: {}
    d: off
    e: {timeout: 20s}
# error: 3: enforce_node_connection.groups.*: no group has this name: accepted: 1 to 253 bytes, no "/", no control characters, not "*"
# error: 4: enforce_node_connection.groups.a.keepalve: unknown key: accepted: backoff, keepalive, test_dials, timeout; did you mean keepalive?
# error: 5: enforce_node_connection.groups.b.test_dials: value "true": accepted: false: a group can only turn test dials off
# error: 6: enforce_node_connection.groups.c: no setting: accepted: one or more of backoff, keepalive, test_dials, timeout
# error: 7: enforce_node_connection.groups.d: a single value: accepted: a map
# error: 8: enforce_node_connection.groups.e.timeout: value "20s": accepted: a whole number from 0 to 4294967295
