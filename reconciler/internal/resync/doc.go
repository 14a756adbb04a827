// Package resync decides when a node's lists are read.
//
// A node has two lists. Its connection list is short. Its route list has every name of the fleet, and
// is the most expensive thing that a leader can request. So each read needs a Reason, and reasons.go
// has them all. The metric slimcp_reconciler_list_reads_total counts the reads by reason, and the
// leader logs all but sweeps at the level debug.
//
// Each driver has a Schedule, which merges the requests for its node. The Limiter bounds the reads that
// are under way in the whole fleet, and with them the full states, which are as large.
//
// One slow site holds up no other for longer than slowAfter. Two slow sites can hold up other large
// requests, full syncs too, if each takes more than half a budget (protocol C15).
package resync
