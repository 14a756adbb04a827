// Package routequery tells sidecars when the routes of a name are set (protocol H14).
//
// A sidecar that accepts links sends a query about each new name, and delays that name's first messages
// until the answer. A query first waits for the name's announcement, and then for one node after the
// other. It is checked again only when the state changes, or when a node answers for which some query
// waits.
//
// A node that has lost power looks like a slow one for some seconds. So it delays clients only once:
//
//	0 s  Rome loses power.
//	1 s  A client starts in Berlin. All nodes but Rome set its route.
//	4 s  The query is given up, and the client's request goes on. Rome now counts as late.
//	5 s  The next client waits only for the other nodes.
//
// Rome counts again when it has caught up with its routes.
package routequery
