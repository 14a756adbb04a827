database: {type: raft, path: /d/}
cluster: {data_dir: /d, endpoint: "10.0.0.1:20053", insecure: true}
