// Package guard lets a tenant do over its links only what the rules say (protocol G).
//
// A node believes whatever comes over a link. So the sidecar of a trusted group reads the header of each
// message on its way to the node, and judges it by rules and segments. Routes play no part: a new client's
// first message mostly arrives ahead of them.
//
//	conn.go      takes the messages out of the frames of HTTP/2, and puts them back
//	scanner.go   finds each message's header, and makes sure that no second one follows
//	header.go    reads the names
//	policy.go    gives the verdict, as a pure function
//	size.go      bounds what could end a connection that others share
//	conduct.go   remembers what a connection has left in the node, for when the rules change
//	tally.go     counts refusals
//	audit.go     decides which of them are logged
//
// A refused message is not removed, since both nodes count its bytes for their credit. Two of its bytes
// are changed instead, and the node discards what it then takes for an empty Link:
//
//	1a LENGTH 0a LENGTH HEADER …    Publish{header, …}
//	2a LENGTH 7a LENGTH HEADER …    Link{fields that the node does not know}
//
// Every connection is read, also without a guard, since no message could be found in the middle of a
// stream. But only under "enforce" is a byte held back or changed.
package guard
