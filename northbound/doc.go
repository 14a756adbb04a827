// Package northbound is the operator API of one replica: gRPC lists of nodes,
// links, routes, segments and groups, what a node itself reports, changes of the
// topology and of the groups, and explanations of what works and what does not.
//
// A list is rendered from one view of the state and is linearizable: it includes everything that was
// acknowledged before the call. A caller that sends the metadata "slimcp-consistency: stale" gets what
// this replica has applied so far, which works without a leader too. Streamed lists are rendered row by
// row at the pace of their reader, so a long one needs no more memory than a short one.
//
// The lists of a node's own tables (ListConnections, ListNodeRoutes) are requested from the node for
// each call, and never answered from the control plane's state.
//
// A change is a command in the log and is answered when it is committed. Each change, made or refused,
// writes an audit log line. A change whose outcome is not known is answered with the code ABORTED:
// after any other error it was not made. A caller may give a change an id (metadata
// "slimcp-request-id") and send it again under that id: it is made once.
//
// What is wrong is decided and put into words by northbound/diagnose, from one view. This package only
// serves the result.
//
// Any replica answers every call. Calls that only the leader can answer are forwarded one hop over the
// cluster port, with the caller's identity; the others are answered from the replica's own copy of the
// state.
//
// Methods that exist under two names, such as ListDomains and ListGroups, run the same handler.
//
// Read these files first:
//
//   - service.go has the Service and its dependencies, and intercept.go the interceptor chain that
//     every call passes.
//   - access.go maps each call to the role that it needs.
//   - nodes.go is an example of a list, and mutate.go has the steps of every change.
//   - errors.go maps errors to the codes of gRPC.
package northbound
