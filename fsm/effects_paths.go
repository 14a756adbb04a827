package fsm

import (
	"fmt"
	"slices"

	"github.com/slim-cp/slim-cp/fsm/topology"
)

// This file finds the groups that a change parts.

const (
	// MaxPathNodes is how many nodes a message passes before its time to live runs out.
	MaxPathNodes = 6
	// minManyLinks is the fewest links whose removal is a sign of an incomplete file, provided that they are
	// more than half of all links.
	minManyLinks = 10
)

// comparePaths finds the groups in use that lose their path to each other. A path counts if it works now,
// and also if it will once its links and hubs are back: a change during a fault must not make that fault last.
func (c *comparison) comparePaths() {
	if c.before.graph == c.after.graph && c.before.evictions.len() == c.after.evictions.len() {
		return
	}
	c.after = c.after.withNewLinksUp(c.before)
	inUse := c.before.groupsInUse()
	lost, tooLong := c.compareWorkingPaths(inUse)
	c.addPairs(PathLost, append(lost, c.compareWantedPaths(inUse)...))
	c.addPairs(PathTooLong, tooLong)
	c.compareTopologies()
}

// addPairs records that an effect hits some pairs of groups, which may repeat.
func (c *comparison) addPairs(kind EffectKind, pairs [][2]string) {
	slices.SortFunc(pairs, compareEdges)
	for _, pair := range slices.Compact(pairs) {
		c.add(kind, formatPair(pair), pair[0], pair[1])
	}
}

func (t *tables) groupsInUse() []string {
	return t.groupsWhere(func(group *Group) bool { return group.Name != "" && t.isInUse(group.Name) })
}

// isInUse reports whether a group has a node that may be passing messages, as one without a stream does
// over the links that it has. A drained node without applications is not in use, so that a hub can be retired.
func (t *tables) isInUse(group string) bool {
	return t.AnyMember(group, func(node *Node) bool {
		return node.State == NodePresent && (!node.Drained() || t.announcesNames(node.ID))
	})
}

func (t *tables) announcesNames(nodeID string) bool {
	for range t.NamesOf(nodeID) {
		return true
	}
	return false
}

// compareWorkingPaths returns the pairs of groups between which messages arrive now, and would then have no
// route, or run out of time to live.
func (c *comparison) compareWorkingPaths(groups []string) (lost, tooLong [][2]string) {
	for _, to := range groups {
		was, will := c.before.graph.Forest([]string{to}), c.after.graph.Forest([]string{to})
		for _, from := range groups {
			path := was.Path(from, to)
			nodes := c.before.countPathNodes(path)
			if nodes == 0 || nodes > MaxPathNodes {
				continue
			}
			// In a group of several nodes, an application may be one node beyond the gateway.
			beyond := min(c.after.countSiblingHops(from)+c.after.countSiblingHops(to), MaxPathNodes-nodes)
			pair, next := [2]string{min(from, to), max(from, to)}, will.Path(from, to)
			// The links of a hub that has died count as up for a while, so messages must not have to move to a silent one.
			isNewAndSilent := func(group string) bool { return !slices.Contains(path, group) && !c.after.hasConnectedMember(group) }
			switch nodes := c.after.countPathNodes(next); {
			case nodes == 0 || slices.ContainsFunc(next, isNewAndSilent):
				lost = append(lost, pair)
			case nodes+beyond > MaxPathNodes:
				tooLong = append(tooLong, pair)
			}
		}
	}
	return lost, tooLong
}

// compareWantedPaths returns the pairs of groups that would lose their path if nothing were down. inUse is sorted.
func (c *comparison) compareWantedPaths(inUse []string) [][2]string {
	known := slices.DeleteFunc(c.before.groupNames(), func(group string) bool { // A group that is forgotten will not be back.
		return !c.after.groups.has(&Group{Name: group}) && !c.after.Evicted(group, "")
	})
	graph := c.before.wantedGraph(known)
	was, will := waysIn(graph), waysIn(c.after.wantedGraph(known))
	isInUse := func(group string) bool { _, found := slices.BinarySearch(inUse, group); return found }
	// A site whose only partner is its hub has no pair in use while that hub is down.
	isLeftAlone := func(group string) bool { return isInUse(group) && !will.Linked(group) }
	return slices.DeleteFunc(was.LostIn(will), func(pair [2]string) bool {
		a, b := pair[0], pair[1]
		matters := isInUse(a) && isInUse(b) || isLeftAlone(a) || isLeftAlone(b)
		return !matters || len(graph.Forest([]string{b}).Path(a, b)) > MaxPathNodes
	})
}

// wantedGraph returns the graph of some sorted groups as if all their nodes and links were up. It lacks the evicted
// groups, and its paths avoid only the pairs that cannot dial each other.
func (t *tables) wantedGraph(groups []string) *topology.Graph {
	hasEndpoint := map[string]bool{}
	for node := range t.Nodes() {
		if _, ok := node.ExternalDetail(); ok {
			hasEndpoint[node.Group] = true
		}
	}
	groups = slices.DeleteFunc(slices.Clone(groups), func(group string) bool { return t.Evicted(group, "") })
	graph, unlinked := t.buildGraph(groups).Bypassing(nil), topology.NewPairs()
	for a, b := range pairsOf(graph, groups) {
		if canDial := hasEndpoint[b] && graph.MayDial(a, b) || hasEndpoint[a] && graph.MayDial(b, a); !canDial {
			unlinked.Put(a, b, true)
		}
	}
	return graph.Avoiding(unlinked)
}

func waysIn(graph *topology.Graph) *topology.Ways {
	return graph.Ways(func(a, b string) bool { return !graph.Blocked().Has(a, b) })
}

// countPathNodes counts the nodes at the ends of the links of a path of groups. A group of several nodes counts
// twice if its two links are on different nodes, or may yet be. The count is 0 if the path does not work.
func (t *tables) countPathNodes(path []string) int {
	for i := 1; i < len(path); i++ {
		if t.Blocked(path[i-1], path[i]) || t.LinksFull() && !t.pairs.has(pairOf(path[i-1], path[i])) {
			return 0
		}
	}
	count := len(path)
	for i := 1; i < len(path)-1; i++ {
		if t.countSiblingHops(path[i]) == 0 {
			continue
		}
		in, hasIn := t.LinkBetween(path[i-1], path[i])
		out, hasOut := t.LinkBetween(path[i], path[i+1])
		if !hasIn || !hasOut || in.End(path[i]) == "" || in.End(path[i]) != out.End(path[i]) {
			count++
		}
	}
	return count
}

func (t *tables) hasConnectedMember(group string) bool {
	record, ok := t.Group(group)
	return ok && record.Connected > 0
}

// countSiblingHops returns how often a message may pass from one node of a group to another: once or never.
func (t *tables) countSiblingHops(group string) int {
	if record, ok := t.Group(group); ok && record.Present > 1 {
		return 1
	}
	return 0
}

// compareTopologies finds the signs of a file whose topology is missing or incomplete.
func (c *comparison) compareTopologies() {
	switch {
	case !c.before.ConfigManaged():
	case !c.after.ConfigManaged():
		c.add(TopologyRemoved, "the whole topology")
	case UsesTemplate(c.after.fleet) && c.after.present > 0 && c.before.graph.SegmentCount() > 0 && c.after.graph.SegmentCount() == 0:
		c.add(TopologyRemoved, "the whole topology, since segments-template rendered no segments")
	}
	if c.change.Source != ByOwnFile { // Everybody else is judged by the paths.
		return
	}
	if removed, all := c.before.linksForbiddenIn(&c.after.tables), c.before.pairs.len(); len(removed) >= minManyLinks && 2*len(removed) > all {
		c.add(MostLinksRemoved, fmt.Sprintf("%d of %d links: %s", len(removed), all, formatPairs(removed)))
	}
}
