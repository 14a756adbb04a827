database: {type: in_memory}
cluster: {data_dir: /d, endpoint: "10.0.0.1:20053", insecure: true}
# error: 1: database: a replica of a cluster keeps its state in cluster.data_dir: accepted: {type: raft, path: "/d"}, or no such key
