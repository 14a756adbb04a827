// Package mirror is the leader's copy of what one node has installed: its links, and the routes over
// each (protocol C2).
//
// A mirror is loaded from the node's lists, and then follows what the node acknowledges. It also knows
// which routes the node may be unable to delete. It has no lock, since its driver's lock guards it.
//
// # The states of a route
//
// A [Route] has one state in each of four respects, which route.go explains:
//
//	origin  who has set it              own, unverified, found, foundUnverified
//	memory  can the node delete it      remembered, withdrawn, forgotten, refused
//	text    is it pinned                presumedPlain, plain, pinned
//	copies  may the node have it twice  once, maybeTwice
//
// A route begins in the first state of each, and leaves the mirror when the node acknowledges its
// deletion or no longer lists it. Only these events change it. The first row that fits applies, and what
// that row does not name stays.
//
//	event                  if the route is                it becomes
//	set unverified         any                            unverified
//	set pinned             any                            pinned
//	found                  own                            found
//	found                  unverified                     foundUnverified
//	older than the stream  remembered                     forgotten
//	age unknown            any                            maybeTwice
//	withdrawal             remembered                     withdrawn
//	full state             found or foundUnverified       maybeTwice
//	full state             pinned, not remembered         maybeTwice
//	pin sent               any                            pinned, maybeTwice
//	pin acknowledged       own or unverified, remembered  pinned, once
//	pin acknowledged       any                            pinned, maybeTwice
//	shown plain            presumedPlain                  plain
//	deletion refused       any                            own, refused, presumedPlain, once
//
// Say that a driver sets a route, and the node withdraws its name. A full state then names the route,
// and the node, which has forgotten it, sets a second copy. A pin replaces only that copy. The route is
// withdrawn, so it becomes pinned and maybeTwice, and a route list will have to prove its deletion.
package mirror
