segments:
  - domains: []
    edges: []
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
    name: partners
