// Package heartbeat tells a sidecar that its replica has fallen silent (protocol H8).
//
// A machine that loses power ends no connection, and gRPC notices only after 13 s. So the replica sends
// a beat each second, unasked, and the sidecar sends each beat back. A Sender is the replica's end of
// that, and a Watch is the sidecar's. The same beats tell the replica that a hub may have lost power.
//
// Only a gateway has beats all the time, since every new name needs a route there. Any other node
// needs its replica when it announces a name, and has beats for some seconds after that.
//
// Say that a round trip takes 100 ms, and that the replica loses power just after a beat:
//
//	0.0 s  The last beat arrives.
//	1.0 s  The next one is due.
//	1.7 s  It is late by half a second and two round trips. The sidecar begins to probe.
//	2.1 s  Another replica has answered. Nothing has arrived meanwhile, so the sidecar moves.
//
// A slow line is not mistaken for a dead replica. Each byte of a long message counts as life, the limit
// grows with the round trip, and the probe needs four round trips over the same line.
package heartbeat
