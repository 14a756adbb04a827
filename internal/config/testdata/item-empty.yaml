topology:
  links:
    - group: a
      neighbors:
        - # b
        - c
# error: 5: topology.links[0].neighbors[0]: an empty item: remove its dash
