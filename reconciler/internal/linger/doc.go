// Package linger orders the deletion of a withdrawn name's routes (protocol H15).
//
// A client with a JWT returns with the same id. Its request may pass a hub that still has the old
// route, so the hub's sidecar does not hold the request back for new routes (protocol H14). If the
// routes were deleted then, the reply would be lost. So the hub's sidecar refuses that deletion if the
// name has just sent a request, and the other nodes delete their routes only after the hub:
//
//	 0 ms  A client in Berlin ends.
//	20 ms  It starts again, and its request passes the hub.
//	40 ms  The leader has the withdrawal, and asks only the hub to delete the route.
//	60 ms  The leader has the new announcement.
//	80 ms  The hub's sidecar has seen the request, and keeps the route. No node has been without it.
//
// If the request comes after the hub's deletion, it waits for the new routes, as that of any new client does.
//
// A fixed delay would not do. It would send new sessions to an instance that has ended, and would be too
// short for a busy hub.
package linger
