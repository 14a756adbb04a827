// Package traffic counts what passes the links that a sidecar accepts, and detects backpressure on them
// (protocol H12).
//
// A Meter only observes. It changes no byte, stores and logs no content, and passes what it cannot
// parse. Of a message it reads the five bytes in which gRPC gives its length, and the names while the
// hub stops.
//
// What waits for a neighbour is in that link's outbox, which gives exact figures. What waits for the node
// is in the neighbour's node, and only HTTP/2 shows it, since a receiver returns flow-control credit only
// for what it has consumed. Say that an agent on the hub's machine hangs, while Berlin sends it 200 KB a
// second:
//
//	 0 s  The hub's queue for that agent is full. It stops reading Berlin's link, so nothing gets to Paris either.
//	 3 s  Berlin has used up most of the 1 MB that the hub has granted.
//	11 s  The hub has given no credit for 8 s: the traffic from Berlin counts as stalled.
//
// Credit does not show what the node waits for. Package diagnose puts the flows together.
package traffic
