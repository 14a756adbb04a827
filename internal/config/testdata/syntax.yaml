northbound:
  endpoint: "0.0.0.0:20051
# error: 2: not YAML: found unexpected end of stream
