database: {type: sqlite, path: /e}
cluster: {data_dir: /d, endpoint: "10.0.0.1:20053", insecure: true}
# error: 1: database: the state is in /e.d by this key, and in cluster.data_dir: accepted: {type: raft, path: "/d"}, or no such key
