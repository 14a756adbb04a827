cluster_id: c1
done: true
line: votes
replica_id: cp-2-00000002
role: VOTER
