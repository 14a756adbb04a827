northbound:
  endpoint: "0.0.0.0:20051"
  tls: {source: {type: file, cert: /c, key: /k}, reload_interval: 1m}
