southbound:
  endpoint: 0.0.0.0:20052
  tls:
    source: {type: file, cert: /c, key: /k}
    client-ca: {type: file, path: /ca}
cluster:
  data_dir: /d
  advertise: "cp-1:20056"
  tls:
    source: {type: file, cert: /c, key: /k, chain: /x}
    client_ca: {type: pem, data: CA}
# error: 5: southbound.tls.client-ca: unknown key: accepted: ca_source, client_ca, include_system_ca_certs_pool, insecure, reload_client_ca_file, reload_interval, source, tls_version; did you mean client_ca?
# error: 10: cluster.tls.source.chain: unknown key: accepted: cert, key, type
