topology:
  segments:
    - links: []
    - name: one
    - name: [x]
      links: {}
# error: 3: topology.segments[0].name: missing: accepted: a string
# error: 4: topology.segments[1].links: missing: accepted: a list of links {group: …, neighbors: […]}
# error: 5: topology.segments[2].name: a list: accepted: a string; put it into quotes
# error: 6: topology.segments[2].links: a map: accepted: a list of links {group: …, neighbors: […]}
