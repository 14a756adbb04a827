// Package raftnet is Raft's transport between replicas, with everything that depends on
// the library's private wire format. Package trust has let a connection in before it gets
// here. Each message on it is then measured (bounds.go) and judged (Gate) before the
// library sees it.
package raftnet
