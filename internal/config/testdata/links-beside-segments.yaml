topology:
  links: [{domain: "*", neighbors: ["*"]}]
  segments: [{name: s, links: [{domain: a, neighbors: [b]}]}]
# warning: 2: topology.links: ignored, as there are segments beside it
