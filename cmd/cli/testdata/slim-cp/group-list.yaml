groups:
  - applied_links: 1
    connected_nodes: 2
    domain_name: alpha
    node_count: 2
    nodes:
      - alpha/gateway-1
      - alpha/gateway-2
    state: CONNECTED
    wanted_links: 1
  - applied_links: 0
    connected_nodes: 0
    domain_name: delta
    node_count: 0
    nodes: []
    state: NO_NODES
    wanted_links: 0
