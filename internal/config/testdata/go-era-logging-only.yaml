logging: {level: DEBUG}
# warning: 1: logging.level: a key of the control plane before 1.5, no longer read: write tracing.log_level
