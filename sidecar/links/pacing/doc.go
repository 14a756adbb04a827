// Package pacing relays a link between the network and a node, and keeps the queues on its path short
// (protocol H6).
//
// A node ends a link whose ping is not answered within 5 s, and a ping waits behind the data that the
// node has written. HTTP/2 lets a node write 1 or 2 MB ahead, and sockets buffer all of that. On 2
// Mbit/s the ping then waits 8 s. Small socket buffers would help only at some rates, and only on this
// machine.
//
// So the package withholds the connection-level flow-control credit that the hub gives a site, and
// releases it at the network's pace: a site may be ahead by what it has delivered in the last second or
// two. The rest of a message waits in its node, where pings overtake it. Say a site sends 3 MB:
//
//	network               the site is ahead by                           its ping waits
//	2 Mbit/s              64 KB, and 250 to 500 KB after a second        2 s at most
//	1 Gbit/s, 100 ms      64 KB, doubled in each round trip up to 1 MB   a round trip
//
// No site gets more credit than the hub has given. All other frames pass unchanged and in order, so a
// ping still shows that the far node is alive. The package queues nothing itself. In the other
// direction, pings overtake the messages in package outbox.
package pacing
