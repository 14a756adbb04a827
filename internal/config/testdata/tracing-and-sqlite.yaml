tracing:
  log_level: debug
database:
  type: sqlite
  path: /var/lib/plane/state.db
