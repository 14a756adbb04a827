// Package pins decides which routes of a node are pinned, and by which commands (protocol N14).
//
// A member that leaves a channel makes its node forget how to delete the channel's routes, and so does
// the end of any link that has one of them (protocol N6). A pinned route is immune to that: its text,
// the name as sent to the node, has a suffix. The routes of a name are pinned if the node announces it
// itself, or routes it over several links.
//
// The package sends nothing, reads no clock and never changes the mirror. A driver describes its node as
// a [Node], asks it, and carries out the answer. All that is remembered between two questions is in the
// node's [Session].
//
//	node.go       which routes lack a pin, and how a step pins them
//	text.go       the texts of a route
//	commands.go   the commands that pin, without peers and with them
//	temporary.go  the plain routes that must precede a pinned one
//	found.go      the likely text of a route that an earlier driver has set
//	renewals.go   which pinned routes must become plain again
//	check.go      whether the node handles pins as the known releases of SLIM do
package pins
