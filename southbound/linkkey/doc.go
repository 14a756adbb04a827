// Package linkkey derives the key with which a group authenticates on links, and creates the
// certificates that carry it (protocol H6).
//
// The key is derived from the group's secret, so the replicas and all sidecars of the group compute the
// same key. There is no CA: a site trusts the public keys that the cluster sends it. The certificates
// exist only because TLS requires them, and they never expire.
package linkkey
