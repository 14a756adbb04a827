domains:
  - domain_name: alpha
    nodes:
      - alpha/gateway-1
      - alpha/gateway-2
  - domain_name: delta
    nodes: []
