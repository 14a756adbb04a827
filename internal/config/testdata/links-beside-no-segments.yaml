topology:
  links: [{domain: hub, neighbors: ["*"]}]
  segments: []
