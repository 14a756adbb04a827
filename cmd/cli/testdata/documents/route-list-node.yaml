routes:
  - connections:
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
    name: org/ns/app/00000000-0000-0001-0000-000000000002
  - connections:
      - config_data: ""
        connection_type: EDGE
        direction: INCOMING
        id: 7
        link_id: ""
        peer_node_id: ignored
    name: org/ns/worker/NULL_COMPONENT
  - connections: []
    name: org/ns/orphan/NULL_COMPONENT
  - connections: []
