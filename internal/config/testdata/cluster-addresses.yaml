cluster:
  data_dir: /d
  insecure: true
  advertise: "0.0.0.0:20053"
  join: [cp-2.example:20053, cp-3.example, "cp-4.example:0"]
# error: 4: cluster.advertise: "0.0.0.0:20053" is every address of a host: accepted: HOST:PORT at which the other replicas reach this one
# error: 5: cluster.join[1]: value "cp-3.example": accepted: HOST:PORT
# error: 5: cluster.join[2]: value "cp-4.example:0": accepted: HOST:PORT
