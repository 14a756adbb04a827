leader_id: cp-2-00000002
