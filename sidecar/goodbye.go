package sidecar

import "time"

// When a node's pod terminates, the sidecar reports the node's end as a "goodbye": the node will not
// return (protocol D9). Kubernetes signals the termination by an HTTP hook, but any pod can call that
// hook. So a call stops nothing: it only changes the report if the node really ends.

// goodbyeWindow is how long a call of the pod's shutdown hook stays valid. It covers a pod's grace
// period of 30 s.
const goodbyeWindow = time.Minute

// ExpectNodeEnd records that the node is about to stop for good. If it stops within goodbyeWindow, the
// sidecar reports to the cluster that it will not return. It blocks until the node has shown whether it still answers.
func (s *Sidecar) ExpectNodeEnd() {
	if n := s.node.Load(); n != nil {
		defer n.beginStop()()
		until := time.Now().Add(goodbyeWindow)
		n.endExpectedUntil.Store(&until)
	}
}

// endedAsExpected reports whether the node has ended within goodbyeWindow of ExpectNodeEnd. It is false if
// the sidecar stops first: the sidecar then ends the stream itself, and the node may keep running.
func (n *node) endedAsExpected() bool {
	until := n.endExpectedUntil.Load()
	return until != nil && time.Now().Before(*until) && !n.sidecar.stopping.Load()
}
