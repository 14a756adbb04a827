// Package traffic counts what passes the links that a sidecar accepts, and detects backpressure on them
// (protocol H12).
//
// A Meter only observes. It changes no byte, stores and logs no content, and passes what it cannot
// parse. Of a message it reads the five bytes in which gRPC gives its length, and the names while the
// hub stops.
//
// A node sends to one receiver at a time, and waits while that receiver's queue is full. Meanwhile it
// reads nothing more from the sender's link. HTTP/2 shows both waits, since a receiver returns
// flow-control credit only for what it has consumed. Say that an agent in Rome hangs, while Berlin
// sends it 200 KB a second:
//
//	 0 s  Rome's node stops reading its link.
//	 9 s  The hub has used up most of the 2 MB that Rome has granted.
//	15 s  The hub's queue for Rome is full. It stops reading Berlin's link, so nothing gets to Paris either.
//	17 s  Rome has given no credit for 8 s: the traffic to Rome counts as stalled.
//	18 s  Berlin has used up most of the 1 MB that the hub has granted.
//	26 s  The traffic from Berlin counts as stalled too. Berlin waits.
//
// Credit does not show who waits for whom. Package diagnose puts the flows together.
package traffic
