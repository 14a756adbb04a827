// Package raftnet is Raft's transport between replicas, with everything that depends on the library's
// private wire format. Package trust has already admitted each connection that arrives here. Every
// message on it is then checked against size limits (bounds.go), and validated and authorized (Gate),
// before the library sees it.
package raftnet
