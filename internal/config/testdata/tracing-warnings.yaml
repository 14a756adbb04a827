tracing:
  log_level: loud
  opentelemetry: {enabled: true}
# warning: 2: tracing.log_level: value "loud": accepted: trace, debug, info, warn, error; info is used
