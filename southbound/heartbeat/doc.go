// Package heartbeat lets a sidecar detect that its replica has fallen silent (protocol H8).
//
// A machine that loses power closes no connection, and gRPC notices only after 13 s. So the replica
// sends a heartbeat each second, and the sidecar echoes it. A Sender is the replica's side, and a Watch
// is the sidecar's side. Missing echoes also show the replica that a hub may have lost power.
//
// Only a gateway gets heartbeats all the time, since every new name needs a route there. Any other node
// needs its replica when it announces a name, and gets heartbeats for some seconds after that.
//
// Say that a round trip takes 100 ms, and that the replica loses power just after a heartbeat:
//
//	0.0 s  The last heartbeat arrives.
//	1.0 s  The next one is due.
//	1.7 s  It is late by half a second and two round trips. The sidecar begins to probe.
//	2.1 s  Another replica has answered. Nothing has arrived meanwhile, so the sidecar moves.
//
// A slow network is not mistaken for a dead replica. Each byte of a long message counts as a sign of
// life, the timeout grows with the round trip, and the probe needs four round trips over the same
// network.
package heartbeat
