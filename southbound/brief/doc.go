// Package brief shortens the answers and registrations of nodes before they are decoded.
//
// A node lists every name of the fleet, and repeats every route in its acknowledgement. Decoding these
// would be most of what a large fleet costs. A Reader removes, chunk by chunk, what the leader does not
// compare or already has. It runs in the node's sidecar if that supports it, and otherwise in the
// replica.
//
// It removes only what it can parse completely. The rest goes to the decoder, which also finds what is malformed.
package brief
