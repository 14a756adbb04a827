// Package tracing exports OpenTelemetry traces of a change, from the stream of the node that
// made it to the acknowledgements of the other nodes.
//
// The spans of one change are recorded on different replicas, and nodes carry no trace
// context. So the ids are computed from what every replica knows: the cluster, the log
// index and the node. The log holds nothing for traces, and a trace survives an election.
package tracing
