package fsm

import "iter"

// ForwardingNodes yields each node that should forward a name of the given announcing groups, with the
// link that it uses, in the order of the nodes' groups. Like Forest, it ignores rules and other
// instances.
func (v *View) ForwardingNodes(groups []string) iter.Seq2[string, *Link] {
	return v.Forwarders(v.Forest(groups))
}

// AllowedPairs yields each pair of present groups that the topology links, once, with the smaller name
// first, in sorted order.
func (t *tables) AllowedPairs() iter.Seq2[string, string] { return pairsOf(t.graph, t.groupNames()) }
