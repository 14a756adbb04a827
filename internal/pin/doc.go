// Package pin defines the suffix of a pinned route's name, which keeps the route deletable at its node
// (protocol N14).
//
// When an application withdraws a name, its node forgets how to delete the routes whose name is equal in hashes and
// in text. But it forwards by the hashes alone. So a pinned route has the name's hashes, and a text that no
// application withdraws:
//
//	hashes of shop/rooms/r1    "shop" "rooms" "r1 (pinned by slim-cp)"
package pin
