package sidecar

import "time"

// A node whose pod ends says goodbye (protocol D9). Kubernetes tells of that end by an HTTP hook, which any
// pod can call. So the hook changes nothing but the words in which the node's own end is told.

// goodbyeWindow is how long the word of the hook holds. It has room for a pod's grace period of 30 s.
const goodbyeWindow = time.Minute

// ExpectEnd says that the node is about to end for good.
func (s *Sidecar) ExpectEnd() {
	if n := s.node.Load(); n != nil {
		until := time.Now().Add(goodbyeWindow)
		n.endExpectedUntil.Store(&until)
	}
}

// saysGoodbye reports whether the node has just ended as expected. A sidecar that stops first ends the
// stream itself, and the node may well live on.
func (n *node) saysGoodbye() bool {
	until := n.endExpectedUntil.Load()
	return until != nil && time.Now().Before(*until) && !n.sidecar.stopping.Load()
}
