links:
  - conn_config_data: '{"endpoint":"http://beta.example:46357"}'
    deleted: false
    dest_endpoint: http://beta.example:46357
    dest_group: beta
    dest_node_id: beta/b
    id: ""
    last_updated: 1790000000
    link_id: 0198c0de-0000-7000-8000-000000000001
    source_group: alpha
    source_node_id: alpha/gateway-1
    state: APPLIED
    status: APPLIED
    status_msg: ""
  - conn_config_data: ""
    deleted: false
    dest_endpoint: http://gamma.example:46357
    dest_group: ""
    dest_node_id: ""
    id: ""
    last_updated: 0
    link_id: 0198c0de-0000-7000-8000-000000000002
    source_group: alpha
    source_node_id: alpha/gateway-1
    state: PENDING
    status: PENDING
    status_msg: ""
  - conn_config_data: ""
    deleted: false
    dest_endpoint: http://beta.example:46357
    dest_group: beta
    dest_node_id: beta/b
    id: ""
    last_updated: 0
    link_id: 0198c0de-0000-7000-8000-000000000003
    source_group: gamma
    source_node_id: gamma/g
    state: FAILED
    status: FAILED
    status_msg: refused
  - conn_config_data: ""
    deleted: true
    dest_endpoint: ""
    dest_group: beta
    dest_node_id: beta/b
    id: ""
    last_updated: 0
    link_id: 0198c0de-0000-7000-8000-000000000004
    source_group: gamma
    source_node_id: gamma/g
    state: DELETED
    status: UNSPECIFIED
    status_msg: ""
  - conn_config_data: ""
    deleted: false
    dest_endpoint: '-'
    dest_group: delta
    dest_node_id: delta
    id: ""
    last_updated: 0
    link_id: '-'
    source_group: beta
    source_node_id: beta
    state: PENDING
    status: PENDING
    status_msg: ""
