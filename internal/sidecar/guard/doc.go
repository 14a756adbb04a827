// Package guard lets a tenant do over its links only what the rules say (protocol G).
//
// A node believes whatever comes over a link. So the sidecar of a trusted group reads the header of each
// message on its way to the node, and judges it by rules and segments. Routes play no part: a new client's
// first message mostly arrives ahead of them.
//
//	conn.go      has the messages of one connection judged
//	header.go    reads the names
//	policy.go    gives the verdict, as a pure function
//	size.go      bounds what could end a connection that others share
//	conduct.go   remembers what a connection has left in the node, for when the rules change
//	tally.go     counts refusals
//	audit.go     decides which of them are logged
//
// Package messages finds the headers, and blanks a refused message so that the node discards it.
//
// Every connection is read, also without a guard, since no message could be found in the middle of a
// stream. But only under "enforce" is a byte held back or changed.
package guard
