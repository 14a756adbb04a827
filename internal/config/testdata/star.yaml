northbound:
  endpoint: "[::]:20051"
  tls:
    insecure: true
topology:
  links:
    - domain: hub
      neighbors: ["*"]
