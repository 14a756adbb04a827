// Package budget limits the resources that a process spends on its clients: file descriptors,
// connections, and the memory of unfinished requests. The budgets are derived from the limits of the
// process and are fixed when it starts.
//
// gRPC only limits the wire size of a single message. This package also limits the decoded size of a
// message (Codec), the total cost of connections on which no node has registered yet (Connections), and
// the memory for messages from other replicas (Memory). It reserves descriptors for the log, for files,
// for operators and for the admin listener (Plan).
package budget
