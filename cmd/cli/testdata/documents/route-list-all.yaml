routes:
  - conn_config_data: ""
    dest_endpoint: ""
    dest_node_id: alpha/gateway-1
    id: t
    last_updated: 1790000000
    link_id: ""
    name: org/ns/app/NULL_COMPONENT
    source_node_id: '*'
    status: APPLIED
    status_msg: ""
  - conn_config_data: ""
    dest_endpoint: ""
    dest_node_id: alpha/gateway-1
    id: a
    last_updated: 0
    link_id: 0198c0de-0000-7000-8000-000000000001
    name: org/ns/app/01234567-89ab-cdef-fedc-ba9876543210
    source_node_id: beta/b
    status: APPLIED
    status_msg: ""
  - conn_config_data: ""
    dest_endpoint: ""
    dest_node_id: ""
    id: f
    last_updated: 0
    link_id: 0198c0de-0000-7000-8000-000000000001
    name: org/ns/x/00000000-0000-0000-ffff-ffffffffffff
    source_node_id: beta/b
    status: FAILED
    status_msg: connection not found
  - conn_config_data: ""
    dest_endpoint: ""
    dest_node_id: beta/b
    id: d
    last_updated: 0
    link_id: ""
    name: org/ns/y/NULL_COMPONENT
    source_node_id: gamma/g
    status: DELETED
    status_msg: ""
  - conn_config_data: ""
    dest_endpoint: ""
    dest_node_id: beta/b
    id: p
    last_updated: 0
    link_id: 0198c0de-0000-7000-8000-000000000001
    source_node_id: gamma/g
    status: PENDING
    status_msg: ""
  - conn_config_data: ""
    dest_endpoint: ""
    dest_node_id: beta/b
    id: u
    last_updated: 0
    link_id: ""
    name: org/ns/z/NULL_COMPONENT
    source_node_id: gamma/g
    status: UNSPECIFIED
    status_msg: ""
