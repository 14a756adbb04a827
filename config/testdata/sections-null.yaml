northbound:
southbound:
reconciler:
tracing:
topology:
enforce_node_connection:
sessions:
limits:
cluster:
admin:
# warning: 1: the file is empty, so a replica that starts with it is open: it listens in plaintext on all addresses, and admits every operator and node. Write {} if you want all defaults
