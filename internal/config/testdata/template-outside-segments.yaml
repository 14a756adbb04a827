topology:
  links: [{domain: hub, neighbors: [$domain]}]
# warning: 2: topology.links[0].neighbors[0]: value "$domain": a template stands for groups in segments only, here for itself
