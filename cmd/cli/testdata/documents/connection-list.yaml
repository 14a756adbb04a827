connections:
  - config_data: ""
    connection_type: REMOTE
    direction: OUTGOING
    id: 4
    link_id: 0198c0de-0000-7000-8000-000000000001
    peer_node_id: beta/b
  - config_data: ""
    connection_type: LOCAL
    direction: OUTGOING
    id: 5
  - config_data: ""
    connection_type: PEER
    direction: INCOMING
    id: 18446744073709551615
    peer_node_id: alpha/gateway-2
  - config_data: ""
    connection_type: EDGE
    direction: INCOMING
    id: 7
    link_id: ""
    peer_node_id: ignored
