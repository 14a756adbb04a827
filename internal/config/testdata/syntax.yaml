northbound:
  endpoint: "0.0.0.0:20051
# error: 2: not YAML: found unexpected end of stream; usual causes nearby: a tab, the indentation, a pasted quote or space, a backslash in double quotes, * or ${…} without quotes, %YAML 1.2
