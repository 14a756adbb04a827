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
