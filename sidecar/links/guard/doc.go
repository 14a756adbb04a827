// Package guard enforces the name rules and segments on what a tenant sends over its links (protocol G).
//
// A node trusts whatever comes over a link. So the sidecar of a trusted group reads the header of each
// message on its way to the node, and authorizes it by rules and segments. Routes play no part: a new
// client's first message mostly arrives ahead of them.
//
//	conn.go        passes the messages of one connection to the authorizer
//	header.go      finds what is invalid under any rules
//	policy.go      gives the verdict, as a pure function
//	size.go        bounds what could end a connection that others share
//	authorizer.go  records the state that a connection has left in the node, for when the rules change
//	refusals.go    counts refusals
//	audit.go       decides which refusals are logged
//
// Package messages parses the headers, and blanks a refused message so that the node discards it.
//
// Every connection is parsed, also without a guard, since message boundaries cannot be found in the
// middle of a stream. But bytes are delayed or changed only under "enforce".
package guard
