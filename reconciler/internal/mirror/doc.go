// Package mirror is the leader's copy of what one node has installed: its links, and the routes over
// each (protocol C2).
//
// A mirror is loaded from the node's lists, and then follows what the node acknowledges. It also knows
// which routes the node may be unable to delete. It has no lock, since its driver's lock guards it.
package mirror
