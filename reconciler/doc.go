// Package reconciler brings every node to the desired state that package fsm has. It runs on the leader only.
//
// Two work queues, one for links and one for routes, have the ids of the nodes that need a pass. Each
// node has a driver that makes these passes (protocol C1). It knows what the node has installed (its
// mirror), sends the difference to the desired state, one request at a time, and proposes the outcome
// to the log. A worker never waits for a node: the answer queues the node again.
//
// A file's prefix names its owner: the leadership, a driver, or the driver's part for lists, routes or
// links. Read these files first:
//
//   - reconciler.go has the leadership and its queues, and leadership_follow.go turns changes of the
//     state into work.
//   - driver.go decides which part of a driver uses the free slot, and driver_state.go has what the parts share.
//   - lists.go, routes.go and links.go begin the three parts. routes_step.go compares one name.
//
// The decisions have packages of their own, under internal:
//
//   - slot keeps one request in flight, and deals with its failures.
//   - batch tracks which names are compared next.
//   - resync decides why and when a node's lists of connections and routes are read.
//   - release decides how long a route is delayed.
//   - pins decides which routes are pinned, so that their node can still delete them.
//   - liveness decides when a node without a session departs.
//   - hubs decides when routes lead around a hub that has lost power, and when a hub steps back.
//   - undeletable decides when a route that its node cannot delete costs a new link.
//   - channels decides which unwanted routes of a channel may stay, if their node cannot delete them.
//   - linger decides when the routes of a withdrawn name are deleted.
//   - siblings finds wrong routes between the nodes of a group.
//   - routequery notifies sidecars when the routes of a new name are set.
//   - housekeeping removes old tombstones and other expired entries from the state.
//
// Everything here is a cache of the state: it is built when a leadership starts and dropped when it
// ends. Every proposal carries the term of the leadership, so that a decision of an old leadership
// changes nothing (protocol C14).
//
// Section C of docs/internals/protocol.md has the driver's rules.
package reconciler
