// Package sidecar keeps one node's control stream open, so that the node keeps its links while the
// cluster is unreachable (protocol H1 to H4).
//
// A node drops every link that it dialled when its stream ends. The sidecar is that stream's server, on
// loopback. It registers the node at a replica, forwards messages both ways, and registers the node
// again at any replica when that fails. The node notices none of this. The sidecar is attached while a
// replica serves the node, and detached otherwise.
//
// The sidecar queues no command. It keeps a ledger of the node's routes and names in memory, from which
// it sends the next replica what the cluster has missed. If the ledger is stale, the node must list its
// routes when the sidecar is attached again.
package sidecar
