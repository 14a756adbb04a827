package cluster

import "github.com/slim-cp/slim-cp/fsm"

// ReplicaName returns the name in a replica id.
//
// Deprecated: Use [fsm.ReplicaName].
func ReplicaName(replicaID string) string { return fsm.ReplicaName(replicaID) }

// Distrusted returns why this replica's state must not be served.
//
// Deprecated: Use [Replica.Corruption].
func (r *Replica) Distrusted() string { return r.Corruption() }
