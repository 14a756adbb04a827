package fsm

// A sidecar sends a goodbye when its node's pod ends (protocol D9). The next pod registers under
// another name, so the old node, if it stayed in the state, would only cause a needless warning. But
// its record is also the only sign of an outage. Say that the pods p1 and p2 of a site both end, and
// only p1 had an instance of x:
//
//   - p1 departs at once, since p2 can take its links. Its record stays until x is announced again.
//   - p2 is the last node, so it departs as if it had crashed. Its record stays until a new pod connects.

// applyGoodbye records that a node's last session has ended with a goodbye, the sidecar's report that
// the pod has ended on purpose. The node departs at once if a sibling is connected.
func (a *applier) applyGoodbye(id string, name SessionName) {
	old, ok := a.Node(id)
	if !ok || a.meta.ActiveSchema < goodbyeSchema || old.LastSession.Name != name {
		return
	}
	node := *old
	node.LastSession.Goodbye = true
	a.setNode(&node)
	a.addNodeToFeed(id)
	if node.State == NodePresent && a.HasSuccessor(&node) {
		a.depart(&node, NodeDeparted)
	}
	a.dropIfReplaced(id)
}

// HasSuccessor reports whether a node has ended on purpose (LastSession.Goodbye), and another node of
// its group is connected.
func (t *tables) HasSuccessor(node *Node) bool {
	group, _ := t.Group(node.Group)
	return node.LastSession.Goodbye && node.Group != "" && group.Connected > 0
}

// Replaced reports whether a departed node can be dropped from the state: it has ended on purpose,
// another node of its group is connected, and no service has lost its last instance with it.
func (t *tables) Replaced(node *Node) bool {
	return node.State == NodeDeparted && len(node.recordedLostServices()) == 0 && t.HasSuccessor(node)
}

// dropIfReplaced removes the record of a node that has been replaced. It removes a drained node too,
// since its id will not return.
func (a *applier) dropIfReplaced(id string) {
	if node, ok := a.Node(id); ok && a.Replaced(node) {
		a.dropNode(node)
	}
}
