// Package inbound accepts links on behalf of a sidecar's node (protocol H6).
//
// A node never reloads the certificates that its listener trusts. So the Gate terminates TLS, admits
// the neighbours' public keys that it is given, and forwards each connection to a listener of the node
// on loopback. On the way the bytes pass through these packages:
//
//	remote ── TLS ── traffic ── routewait ── pacing ── guard ── routewait ── outbox ── node
//
// routewait wraps both ends, and sees the bytes that are written to each. A panic in any stage ends
// only one connection.
package inbound
