cluster: {data_dir: /d, insecure: true}
# error: 1: cluster.advertise: missing, and the endpoint 0.0.0.0:50053 is every address of this host: accepted: HOST:PORT at which the other replicas reach this one
