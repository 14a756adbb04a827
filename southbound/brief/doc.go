// Package brief shortens the answers and registrations of nodes before they are decoded.
//
// A node lists every name of the fleet, and repeats every route in its acknowledgement.
// Decoding these would be most of what a large fleet costs. A Reader takes out, chunk by
// chunk, what the leader does not compare or knows already. It runs in the node's sidecar if
// that offers it, and otherwise in the replica.
//
// It takes out only what it understands completely. The rest goes to the decoder, which
// also finds what is malformed.
package brief
