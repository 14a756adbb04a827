enforce_node_connection:
  timeout: 3000
  groups:
    ship:
      keepalive: {http2_keepalive: 60s, timeout: 60s, keep_alive_while_idle: true}
    factory: {timeout: 20000, backoff: 1000, keepalive: off, test_dials: false}
