// Package inbound accepts links in the place of a sidecar's node (protocol H6).
//
// A node never reloads what its listener trusts. So the Gate terminates TLS, admits the keys that it is
// given, and passes each connection to a listener of the node on loopback. It joins the stages of that path:
//
//	line ── TLS ── traffic ── routewait ── pacing ── guard ── routewait ── node
//
// Each of the two places of routewait sees what is written to its end. A panic in any stage ends one connection.
package inbound
