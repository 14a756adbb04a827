// Package siblings finds nodes that have lost track of the other nodes of their group (protocol N12).
//
// The nodes of a group tell each other the names that they offer: those of their applications and those
// that they route over links. The control plane has no part in that, and few of its faults yield to a command. So a
// Watcher only reads the nodes' route lists, and reports what they show.
//
// Say that a3 was the gateway for x and has died, and a2 is the gateway now. a1 lists routes for x to
// both, and loses every second message. The checksum of a1's routes to peers differs from the checksums
// of what its siblings offer, so the Watcher reads the full route lists. If a second reading shows the
// same route, it proposes the finding.
package siblings
