topology:
  links:
    - {domain: a, group: a, neighbors: [b]}
    - {neighbors: [b]}
    - {domain: a}
    - {domain: a, neighbors: b}
    - a
# error: 3: topology.links[0]: group and domain are the same key: accepted: one of them
# error: 4: topology.links[1].group: missing: accepted: the name of a group, or "*" for every group
# error: 5: topology.links[2].neighbors: missing: accepted: a list of groups, or ["*"] for every group
# error: 6: topology.links[3].neighbors: a single value: accepted: a list of groups, or ["*"] for every group
# error: 7: topology.links[4]: a single value: accepted: a map
