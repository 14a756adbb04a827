package fsm

// keepWorkingLinks replaces links of the snapshot t by those that work between the same groups now, and
// adds the nodes at their ends. A reboot or a new pod gives a link another id, and dialling the old one
// again would lose messages (protocol X3). It changes only records, and no index.
func (t *tables) keepWorkingLinks(present *tables) {
	for link := range present.Links() {
		if link.Status != LinkApplied || !t.Allowed(link.SourceGroup, link.DestGroup) || !t.MayDial(link.SourceGroup, link.DestGroup) {
			continue
		}
		source, _ := present.Node(link.SourceNode)
		dest, _ := present.Node(link.DestNode)
		saved, isLinked := t.LinkBetween(link.SourceGroup, link.DestGroup)
		isSame := isLinked && saved.ID == link.ID && saved.Status == LinkApplied && saved.SourceNode == link.SourceNode && saved.DestNode == link.DestNode
		if isSame || !source.Connected() || !dest.Connected() {
			continue
		}
		if isLinked {
			t.links.delete(saved)
		}
		t.links.set(link)
		for _, node := range []*Node{source, dest} {
			if known, ok := t.Node(node.ID); !ok || known.State != NodePresent {
				t.nodes.set(node)
			}
		}
	}
}
