cluster_id: c1
replica_id: cp-1-0a1b2c3d
