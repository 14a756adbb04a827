replica_id: cp-1-0a1b2c3d
