// Package quickack makes TCP acknowledge at once what a sidecar reads from a node.
//
// A node before 3.5 leaves Nagle's algorithm on, so it sends no small segment while an earlier one is
// unacknowledged. Linux delays an acknowledgement by 40 ms, so that it can travel with an answer. The two meet
// in every call:
//
//	0 ms   the node writes the session's receipt for a request, and the sidecar has nothing to answer
//	2 ms   the node writes the reply, which stays in its socket
//	40 ms  the sidecar's kernel acknowledges the receipt, and the reply leaves
//
// Only Linux has the socket option TCP_QUICKACK. On other systems, Wrap does nothing.
package quickack
