links:
  - conn_config_data: '{"endpoint":"http://beta.example:46357"}'
    deleted: false
    dest_endpoint: http://beta.example:46357
    dest_node_id: beta/b
    id: ""
    last_updated: 1790000000
    link_id: 0198c0de-0000-7000-8000-000000000001
    source_node_id: alpha/gateway-1
    status: APPLIED
    status_msg: ""
  - conn_config_data: ""
    deleted: false
    dest_endpoint: http://gamma.example:46357
    dest_node_id: ""
    id: ""
    last_updated: 0
    link_id: 0198c0de-0000-7000-8000-000000000002
    source_node_id: alpha/gateway-1
    status: PENDING
    status_msg: ""
  - conn_config_data: ""
    deleted: false
    dest_endpoint: http://beta.example:46357
    dest_node_id: beta/b
    id: ""
    last_updated: 0
    link_id: 0198c0de-0000-7000-8000-000000000003
    source_node_id: gamma/g
    status: FAILED
    status_msg: refused
  - conn_config_data: ""
    deleted: true
    dest_endpoint: ""
    dest_node_id: beta/b
    id: ""
    last_updated: 0
    link_id: 0198c0de-0000-7000-8000-000000000004
    source_node_id: gamma/g
    status: UNSPECIFIED
    status_msg: ""
  - conn_config_data: ""
    deleted: false
    dest_endpoint: '-'
    dest_node_id: delta
    id: ""
    last_updated: 0
    link_id: '-'
    source_node_id: beta
    status: PENDING
    status_msg: ""
