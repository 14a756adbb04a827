// Package bucket keeps snapshots in S3-compatible storage, and finds the newest of them.
//
// It never deletes or changes an object, so a replica's key needs only the right to write. The name of an
// object says what it holds:
//
//	PATH/CLUSTER/leader-LEADERSHIP-by-REPLICA/GENERATION-INDEX-TIME-HASH.snapshot
//
// The leadership and the index place a state in the lineage of a later one, so no clock decides which is
// the newest. The replica's id keeps two replicas from writing one name. The hash is of the content, so a
// download can be checked.
//
// The objects that version 0.9.0 wrote have no folder for the leadership.
package bucket
