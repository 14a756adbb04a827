// Package neighbours tells the sidecars of one replica whose keys to trust on links (protocol H6).
//
// A list follows from the state and the time alone, so nothing of it is stored. It has a group as soon
// as that has a secret, and before its first node registers. Otherwise a new site's first dial could
// reach the hub ahead of its key.
package neighbours
