// Package northbound is the operator API of one replica: gRPC lists of nodes,
// links, routes, segments and groups, what a node itself reports, changes of the
// topology and of the groups, and explanations of what works and what does not.
//
// A list is rendered from one view of the state and is linearizable: it holds
// everything that was acknowledged before the call. A caller that sends the
// metadata "slimcp-consistency: stale" gets what this replica has applied so
// far, which works without a leader too. Streamed lists are rendered row by row
// at the pace of their reader, so a long one needs no more memory than a short
// one.
//
// The lists of a node's own tables (ListConnections, ListNodeRoutes) are asked
// of the node for each call and never answered from what the control plane
// believes.
//
// A change is a command in the log and is answered when it is committed. Each one,
// made or refused, leaves a line in the log. One whose outcome is not known is
// answered with the code ABORTED: after any other error it was not made. A caller may
// give a change an id (metadata "slimcp-request-id") and send it again under that id:
// it is made once.
//
// What is wrong is decided and put into words by internal/diagnose, from one view. This
// package only serves that.
//
// Any replica answers every call. Those that only the leader can answer travel one
// hop over the cluster port, with who asked for them; the others are answered from
// the replica's own copy of the state.
//
// Both generations of method names, Domain and Group, run the same handlers.
//
// Read these files first:
//
//   - service.go has what every call can use, and intercept.go what every call passes.
//   - access.go says which role a call needs.
//   - nodes.go is a list, and mutate.go the way of a change.
//   - errors.go maps errors to the codes of gRPC.
package northbound
