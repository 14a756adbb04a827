// Package hubs sets a hub aside that has lost power, and lets every hub step back that is well again
// (protocol B3, B4).
//
// A hub whose beats end may only have lost its way to the replicas, while all its links work. To move
// routes then would cost the messages of channels. So the Watcher asks the sidecars of the hub's
// neighbours, and sets the hub aside only if they cannot reach it either.
//
// Say that the hub a loses power just after it has returned a beat:
//
//	1.0 s  Its replica sends the next beat.
//	2.0 s  That beat has not come back, and the replica tells the leader.
//	2.0 s  The sidecars of x and y connect to a, and for comparison to the hub b.
//	3.4 s  Both have reached b, and not a. The leader sets a aside, and routes move to b.
//
// No connection is closed for a suspicion. If a was only cut off for a while, its links go on.
package hubs
