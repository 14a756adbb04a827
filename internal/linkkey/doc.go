// Package linkkey derives the key with which a group proves itself on links, and makes the
// certificates that carry it (protocol H6).
//
// The key follows from the group's secret, so the replicas and all sidecars of the group compute the
// same one. There is no CA: a site trusts the public keys that the cluster names to it. The
// certificates exist only because TLS asks for them, and they never expire.
package linkkey
