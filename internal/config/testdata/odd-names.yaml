topology:
  segments:
    - name: same
      links: [{group: "a/b", neighbors: ["", b]}]
    - name: same
      links: [{group: hub, neighbors: [$group]}]
# warning: 4: topology.segments[0].links[0].group: value "a/b": no group has this name: accepted: 1 to 253 bytes, no "/", no control characters, not "*"; or "*"
# warning: 4: topology.segments[0].links[0].neighbors[0]: value "": no group has this name: accepted: 1 to 253 bytes, no "/", no control characters, not "*"; or "*"
# warning: 5: topology.segments[1].name: the segment on line 3 has the same name
# warning: 5: topology.segments[1].name: a template without $group in its name: the segments of all groups get the same name
