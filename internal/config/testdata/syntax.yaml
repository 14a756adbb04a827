northbound:
  endpoint: "0.0.0.0:20051
# error: 2: not YAML: found unexpected end of stream; usual causes, here or in the next line: a tab, the indentation, * or ${…} without quotes, %YAML 1.2
