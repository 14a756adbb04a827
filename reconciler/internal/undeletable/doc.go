// Package undeletable decides about the unwanted routes that a node cannot delete (protocol N6), and about
// those that it may have kept although it has acknowledged their deletion (protocol C2).
//
// Only the end of its connection removes such a route, and a new link costs messages. So the route stays
// until it misleads messages, or until its node has too many. Package channels has the further rules for
// the routes of a channel.
//
//	harm.go      whether a route misleads messages, and whether a node has too many
//	limiter.go   how often a link is replaced for that
//	unproven.go  when a route list must show that a deleted route is gone
package undeletable
