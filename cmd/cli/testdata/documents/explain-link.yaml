findings: []
index: 41
lines:
  - the topology links groups a and b in segment default
  - "it stands\e[2J since today"
outline: []
works: true
