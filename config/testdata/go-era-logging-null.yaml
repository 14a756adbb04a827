logging:
# warning: 1: logging: a key of the control plane before 1.5, no longer read: write tracing
# warning: 1: the file is empty, so a replica that starts with it is open: it listens in plaintext on all addresses, and admits every operator and node. Write {} if you want all defaults
