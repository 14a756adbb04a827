// Package hubs detects a failed hub and sets it aside, and lets a hub step back once it is healthy
// again (protocol B3 to B5).
//
// The Watcher keeps sending health checks to each hub that has a spare. A hub that fails them may only
// have lost its path to the replicas, while all its links work. To move routes then would cost the
// messages of channels. So the Watcher sends indirect probes through the sidecars of the hub's
// neighbours, and sets the hub aside only if they cannot reach it either.
//
// Say that the hub a loses power, or its node hangs, just after it has passed a health check:
//
//	0.5 s  The leader sends the next health check.
//	1.5 s  There is no answer. The sidecars of x and y connect to a, and for comparison to the hub b.
//	2.9 s  Both have reached b, and not a. The leader sets a aside, and routes move to b.
//
// No connection is closed for a suspicion. If a was only cut off for a while, its links go on.
//
// healthcheck.go checks the hubs, and indirectprobes.go has the indirect probes. watcher.go follows a hub's
// return, and holddown.go delays that for a hub which fails again and again. duplicates.go finds out
// whether two processes use one id, at a site too. A hub stays aside for as long as they do.
package hubs
