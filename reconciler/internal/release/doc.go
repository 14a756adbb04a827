// Package release decides how long a route waits before a node sets, moves or deletes it.
//
// A driver calls Waits, which covers every reason that "explain route" can show:
//
//	OLD_ROUTE        a sibling has yet to delete its route of the name       plan.go, node.go
//	OLD_CONNECTION   a node cannot delete that route until its link ends     plan.go, node.go
//	REPORT           a node has lost a link, and is updating its siblings    node.go
//	UNREAD           a sibling's routes are unknown, so a third is queried   query.go
//	TURN             groups nearer to the announcer move first               stagger.go
//	                 or a site's other gateway has yet to set its routes     handover.go
//	NO_CONNECTION    the node has answered that it lacks the link            waits.go
//	TWO_CONNECTIONS  the node lists an old and a new connection of the link  waits.go
//	RESTORE          a restored state may not know the name yet              restore.go
//
// The first four concern a name that moves inside a group. Its old node must first release it, that is,
// delete its route or report the link as lost (protocol C16). Each Node reports what it has yet to
// release, and the Coordinator makes a Plan of that for each group. Every wait is bounded.
//
// A route without such a reason waits for its link to come up, or for its driver: that sends one
// request at a time, and batches the names of a busy node for up to 80 ms (protocol C8). A driver that
// does not know what its node has installed, as in a new session, sends nothing until it has read the
// node's lists. After an election in a large fleet, only the names that the node had not yet confirmed
// wait for that (C15).
package release
