// Package sidecar holds one node's control stream, so that the node keeps its links while the
// cluster is away (protocol H1 to H4).
//
// A node drops every link that it dialled when its stream ends. The sidecar is that stream's
// server, on loopback. It registers the node at a replica, passes messages both ways, and registers
// it again at any replica when that fails. The node notices none of this.
//
// The sidecar queues no command. It keeps a ledger in memory, from which it tells the next replica what
// that has missed. If the ledger cannot tell, the node's lists are read when the sidecar is attached again.
package sidecar
