// Package neighbours sends the sidecars of one replica the lists of keys to trust on links (protocol H6).
//
// A list is computed from the state and the time alone, so nothing of it is stored. It includes a group
// as soon as that has a secret, before its first node registers. Otherwise a new site's first dial
// could reach the hub ahead of its key.
package neighbours
