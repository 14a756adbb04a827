// Package bucket keeps snapshots in S3-compatible storage, and finds the newest of them.
//
// It never deletes or changes an object, so a replica's key needs only the right to write. The name of an
// object says what it holds:
//
//	PATH/CLUSTER/GENERATION-INDEX-TIME-HASH.snapshot
//
// The generation and the index give the order. The time is a replica's, and is only for people. The hash
// is of the content, so a second write of a name brings the same bytes, and a download can be checked.
//
// Only bucket.go and credentials.go import the library for S3.
package bucket
