segments:
  - domains: []
    edges: []
    group_count: 0
    link_count: 0
    name: default
  - domains:
      - alpha
      - beta
      - gamma
    edges:
      - domain_a: alpha
        domain_b: beta
      - domain_a: alpha
        domain_b: gamma
    group_count: 3
    link_count: 2
    name: partners
