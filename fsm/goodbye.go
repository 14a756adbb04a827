package fsm

// A node says goodbye when its pod ends (protocol D9). The next pod has another name, so a record that
// stayed would be a warning about a node that nobody misses. But the record is also all that tells of an
// outage. Say that the pods p1 and p2 of a site both end, and only p1 had an instance of x:
//
//   - p1 departs at once, since p2 can take its links. Its record stays until x is announced again.
//   - p2 is the last node, so it departs as if it had crashed. Its record stays until a new pod connects.

// takeGoodbye marks a node whose last session has ended with a goodbye.
func (a *applier) takeGoodbye(id string, name SessionName) {
	old, ok := a.Node(id)
	if !ok || a.meta.ActiveSchema < goodbyeSchema || old.LastSession.Name != name {
		return
	}
	node := *old
	node.LastSession.Goodbye = true
	a.setNode(&node)
	a.nodeChanged(id)
	if node.State == NodePresent && a.HasSuccessor(&node) {
		a.depart(&node, NodeDeparted)
	}
	a.dropIfReplaced(id)
}

// HasSuccessor reports whether a node has said goodbye, and another node of its group is connected.
func (t *tables) HasSuccessor(node *Node) bool {
	group, _ := t.Group(node.Group)
	return node.LastSession.Goodbye && node.Group != "" && group.Connected > 0
}

// Replaced reports whether the record of a node that has said goodbye tells of no outage any more.
func (t *tables) Replaced(node *Node) bool {
	return node.State == NodeDeparted && len(node.Lost.Services) == 0 && t.HasSuccessor(node)
}

// dropIfReplaced drops a drained node too, since its mark is for an id that will not return.
func (a *applier) dropIfReplaced(id string) {
	if node, ok := a.Node(id); ok && a.Replaced(node) {
		a.dropNode(node)
	}
}
