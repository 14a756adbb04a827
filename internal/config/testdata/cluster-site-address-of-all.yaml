cluster: {data_dir: /d, insecure: true, advertise: "cp-1:20053", site_address: "0.0.0.0:20052"}
# error: 1: cluster.site_address: "0.0.0.0:20052" is every address of a host: accepted: HOST:PORT at which sites reach this replica
