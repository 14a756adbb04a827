// Package peer connects replicas: one port for the Raft library and for gRPC, and an exchange of
// identities, the hello, at the start of every connection.
//
// In the hello, the dialler sends its cluster, its identity and the kind of connection. The other side
// answers with its own identity, or refuses with a one-line reason. Raft cannot distinguish the logs of
// two clusters, so no Raft or gRPC data is read before the hello (docs/internals/cluster.md). With TLS
// the hello follows the TLS handshake.
package peer
