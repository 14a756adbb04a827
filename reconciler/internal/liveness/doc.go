// Package liveness decides what becomes of a node without a session (protocol D2, D3, D10 and H3).
//
// Such a node reports nothing about itself. It may be dead, or only cut off from the cluster while its
// links carry messages. Two sources of evidence tell these apart: the other ends of its links, and its
// siblings.
//
// The Tracker gathers that evidence. The pure function decide turns it into a grace, after which the
// node departs, and into the links that move to a sibling before that. Tracker.graceEndsAt decides when a
// grace starts: at the end of the session, but not while the nodes of a whole replica may be about to
// reconnect.
package liveness
