cluster: {name: cp-1, advertise: "cp-1:20053", insecure: true}
# error: 1: cluster.data_dir: missing: accepted: the path of a directory
