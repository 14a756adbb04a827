topology: &t
  segments: [*t]
# error: 2: topology.segments[0]: alias *t stands inside its own anchor
