# The fast profile of a replica: merge these keys into its file (keepalive into each southbound
# listener), and give the nodes node.yaml of this folder. "make drills" measures it. The price is
# that a process or a network that stalls for 2 s counts as dead, and that idle replicas use
# more processor time.
southbound:
  keepalive: {time: 1s, timeout: 2s}
sessions:
  failover_grace: 100ms
  departure_grace: 1s
enforce_node_connection:
  keepalive: {http2_keepalive: 1s, timeout: 2s, keep_alive_while_idle: true, tcp_keepalive: 10s}
