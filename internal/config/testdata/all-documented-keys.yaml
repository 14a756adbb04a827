northbound:
  endpoint: "0.0.0.0:20051"
  http2_only: true
  max_frame_size: 4
  max_concurrent_streams: 100
  max_header_list_size: 16384
  read_buffer_size: 1024
  write_buffer_size: 1024
  keepalive:
    time: 2m
    timeout: 20s
    max_connection_idle: 1h
    max_connection_age: 2h
    max_connection_age_grace: 5m
  metadata: {zone: one, list: [1, 2]}
  require_header_mac: true
  negotiation_timeout_secs: 5
  link_hmac_poll_interval_ms: 5
  tls:
    insecure: true
    tls_version: tls1.2
    include_system_ca_certs_pool: true
    reload_client_ca_file: false
    ca_source: {type: none}
southbound:
  endpoint: "0.0.0.0:20052"
  tls: {insecure: true}
reconciler:
  max_requeues: 3
  base_retry_delay: "250ms"
  reconcile_period: "90s"
  workers: 0
  enable_orphan_detection: true
tracing:
  log_level: WARN
  display_thread_names: false
  display_thread_ids: true
  filters: [slim_controller]
  opentelemetry:
    enabled: false
    grpc: {endpoint: "http://localhost:4317"}
    service_name: plane
    service_version: v1
    environment: test
    metrics_interval_secs: 30
database: {type: in_memory}
topology: {}
enforce_node_connection:
  backoff: 2000
  timeout: 5000
  keepalive:
    tcp_keepalive: "45s"
    keep_alive_while_idle: true
