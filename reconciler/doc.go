// Package reconciler brings every node to the state that the fsm wants. It runs
// on the leader only.
//
// Two work queues, one for links and one for routes, say which node to look at.
// A driver for each node does the looking (protocol C1): it knows what the node
// holds (its mirror), sends the difference to what the view wants, one command
// at a time, and reports the outcome to the log. A worker never waits for a
// node: the answer queues the node again.
//
// Read these files first:
//
//   - reconciler.go has the leadership and its queues, and leadership_follow.go turns changes of the state into work.
//   - driver.go decides which part of a driver has the turn, and driver_state.go has what the parts share.
//   - lists.go, routes.go and links.go begin the three parts. routes_step.go compares one name.
//
// The decisions have packages of their own, under internal:
//
//   - slot keeps one request in flight, and deals with its failures.
//   - batch says which names are compared next.
//   - resync says why and when a node's lists are read.
//   - release says why a route waits.
//   - liveness says when a node without a session departs.
//   - hubs says when routes lead around a hub that has lost power, and when a hub steps back.
//   - channels says which surplus routes of a channel may stay.
//   - siblings finds wrong routes between the nodes of a group.
//   - routequery tells sidecars when the routes of a new name are set.
//   - housekeeping tidies the state.
//
// Everything here is a cache of the state: it is made when a leadership starts
// and dropped when it ends. Every proposal carries the term of the leadership,
// so that one decided under an old leadership changes nothing (protocol C14).
//
// Section C of docs/internals/protocol.md has the driver's rules.
package reconciler
