logging:
# warning: 1: logging: a key of the control plane before 1.5, no longer read: write tracing
# error: 1: the file is empty, as after a failed copy or template: write {} if you want all defaults, with which a replica keeps no state and admits every node
