# Your own settings for all replicas. "slim-cp config generate" merges them into each replica's slim-cp.yaml.
# Maps are merged and lists are appended to. The value {$patch: delete} takes a generated key out.
# The fleet configuration, such as topology, names and sessions.hold, belongs into fleet.yaml.
#
# tracing: {log_level: debug}
# cluster:
#   snapshots: {retain: 72}
