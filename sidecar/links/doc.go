// Package links gives the links of a sidecar's node mutual TLS (protocol H6).
//
// A node reads its client certificate and its CAs at each dial, so for dialling it is enough to keep
// three files current. A node never reloads what its listener trusts. So package inbound accepts links
// on its behalf, and this package supplies it with the keys of the group's neighbours.
package links
