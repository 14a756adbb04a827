// Package note carries the messages between a sidecar and a replica on a node's stream (protocol H1).
//
// A note is a protobuf field that nodes do not know. So a proxy or a node ignores it.
package note
