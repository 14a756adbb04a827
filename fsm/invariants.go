package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/slim-cp/slim-cp/fsm/topology"
	"github.com/slim-cp/slim-cp/internal/text/unicode15"
	"github.com/slim-cp/slim-cp/spt"
)

// Check verifies the invariants of the state, for tests and for external snapshot files. Its cost is
// quadratic in the size of the fleet.
func (v *View) Check() error {
	checker := &validator{tables: &v.tables}
	checker.validateState()
	if err := checker.err(); err != nil {
		return err
	}
	if err := cmp.Or(v.checkGraph(), v.checkBlocked(), v.checkBypassed()); err != nil {
		return err
	}
	for record := range v.Names() {
		if err := v.checkPaths(record); err != nil {
			return err
		}
	}
	return v.checkServices()
}

func (v *validator) checkLinkInvariants() {
	live := 0
	for link := range v.Links() {
		if link.SourceGroup == link.DestGroup {
			v.addProblem("link %s is inside group %q", link.ID, link.SourceGroup)
		}
		if !link.Live() {
			continue
		}
		live++
		if between, ok := v.LinkBetween(link.SourceGroup, link.DestGroup); !ok || between.ID != link.ID {
			v.addProblem("link %s is not the link of its pair %s~%s", link.ID, link.SourceGroup, link.DestGroup)
		}
		if !v.Allowed(link.SourceGroup, link.DestGroup) && !v.awaitsTopologySync(link.SourceGroup, link.DestGroup) {
			v.addProblem("link %s: the topology forbids %s~%s", link.ID, link.SourceGroup, link.DestGroup)
		}
		for _, end := range []struct{ node, group string }{
			{link.SourceNode, link.SourceGroup}, {link.DestNode, link.DestGroup},
		} {
			if end.node == "" {
				continue
			}
			if node, ok := v.Node(end.node); !ok || node.Group != end.group || node.State != NodePresent {
				v.addProblem("link %s ends at %q, which is not a present node of group %q", link.ID, end.node, end.group)
			}
			if !v.linksOfNode.has(nodeLinkKey{node: end.node, link: link.ID}) {
				v.addProblem("link %s is not in the index of node %q", link.ID, end.node)
			}
		}
		if link.Status == LinkApplied && link.DestNode == "" {
			v.addProblem("link %s is applied without an end", link.ID)
		}
	}
	if v.pairs.len() != live || v.groupLinks.len() != 2*live {
		v.addProblem("%d live links, but %d pairs and %d neighbours", live, v.pairs.len(), v.groupLinks.len())
	}
	for key := range scan(v.linksOfNode) {
		if link, ok := v.Link(key.link); !ok || (link.SourceNode != key.node && link.DestNode != key.node) {
			v.addProblem("index gives node %q link %s, which does not end there", key.node, key.link)
		}
	}
	for key := range scan(v.former) {
		if link, ok := v.Link(key.linkID); !ok || link.Live() {
			v.addProblem("former link %s of %s~%s is not a deleted one", key.linkID, key.a, key.b)
		}
	}
	if v.former.len() != v.links.len()-live {
		v.addProblem("%d links, %d of them live, but %d former ones", v.links.len(), live, v.former.len())
	}
}

func (v *validator) checkNodeInvariants() {
	sessions := 0
	counted := map[string]Group{}
	for node := range v.Nodes() {
		for i, session := range node.Sessions {
			sessions++
			if owner, ok := v.SessionNode(session.Name); !ok || owner.ID != node.ID {
				v.addProblem("session %v of node %q is not in the index", session.Name, node.ID)
			}
			if i > 0 && node.Sessions[i-1].Epoch > session.Epoch {
				v.addProblem("sessions of node %q are out of order", node.ID)
			}
		}
		group := counted[node.Group]
		group.Nodes++
		if node.State == NodePresent {
			group.Present++
		}
		if isPresentAndConnected(node) {
			group.Connected++
		}
		if isDialable(node) {
			group.Dialable++
		}
		if isDrainedOrAside(node) {
			group.drainedOrAside++
		}
		counted[node.Group] = group
		if node.Connected() == !node.LastSession.Name.IsZero() {
			v.addProblem("node %q has a session and a last session, or neither", node.ID)
		}
	}
	if v.sessions.len() != sessions {
		v.addProblem("%d sessions, but %d in the index", sessions, v.sessions.len())
	}
	if v.groups.len() != len(counted) || v.members.len() != v.nodes.len() {
		v.addProblem("%d groups and %d nodes, but %d and %d in the indexes",
			len(counted), v.nodes.len(), v.groups.len(), v.members.len())
	}
	for group := range v.Groups() {
		want := counted[group.Name]
		want.Name = group.Name
		if *group != want {
			v.addProblem("group %+v is counted as %+v", want, *group)
		}
	}
}

func (v *validator) checkNameInvariants() {
	announcers := 0
	for record := range v.Names() {
		if len(record.Announcers) == 0 {
			v.addProblem("name %s has no announcer", record.Name)
		}
		for i, announcer := range record.Announcers {
			announcers++
			node, ok := v.Node(announcer.NodeID)
			if !ok || node.Group != announcer.Group || node.State != NodePresent {
				v.addProblem("name %s: announcer %q is not a present node of group %q",
					record.Name, announcer.NodeID, announcer.Group)
			}
			if i > 0 && record.Announcers[i-1].First.Compare(announcer.First) > 0 {
				v.addProblem("name %s: announcers are out of order", record.Name)
			}
			if v.tombstones.has(&Tombstone{Name: record.Name, Announcer: announcer}) {
				v.addProblem("name %s: announcer %q has a tombstone too", record.Name, announcer.NodeID)
			}
			if !v.namesOfNode.has(nodeNameKey{node: announcer.NodeID, name: record.Name}) {
				v.addProblem("name %s is not in the index of node %q", record.Name, announcer.NodeID)
			}
		}
	}
	if v.namesOfNode.len() != announcers {
		v.addProblem("%d announcements, but %d in the index", announcers, v.namesOfNode.len())
	}
}

// checkGraph compares the incrementally updated graph with one that is built from scratch.
func (v *View) checkGraph() error {
	same := func(a, b topology.Segment) bool {
		for x, y := range a.Graph.Edges() {
			if !b.Graph.Adjacent(x, y) {
				return false
			}
		}
		return a.Name == b.Name && a.Graph.EdgeCount() == b.Graph.EdgeCount()
	}
	fresh := v.buildGraph(v.presentGroups())
	if !slices.EqualFunc(v.graph.Segments(), fresh.Segments(), same) || v.graph.HasRing() != fresh.HasRing() {
		return errors.New("the graph is not that of the present groups")
	}
	return nil
}

// checkServices compares the table of services with one that is rebuilt from the names.
func (v *View) checkServices() error {
	counted := newTables()
	for record := range v.Names() {
		counted.loadInstance(record)
		counted.names.set(record)
	}
	for want := range scan(counted.services) {
		if got, ok := v.services.get(want); !ok || got.instances != want.instances || !slices.Equal(got.locations, want.locations) {
			return fmt.Errorf("the sites of service %s/%s/%s are not those of its instances", want.c0, want.c1, want.c2)
		}
	}
	if v.services.len() != counted.services.len() {
		return fmt.Errorf("%d names have several instances, but %d are in the index", counted.services.len(), v.services.len())
	}
	return nil
}

// checkBlocked recomputes the pairs of groups whose edge paths should avoid, and compares them with the
// pairs in the state and in the graph.
func (v *View) checkBlocked() error {
	want, avoided := v.computeBlockedPairs(), v.graph.Blocked()
	for a, b := range want.All() {
		if !v.Blocked(a, b) || !avoided.Has(a, b) {
			return fmt.Errorf("blocked pair %s~%s is not avoided", a, b)
		}
	}
	if v.blocked.Len() != want.Len() || avoided.Len() != want.Len() {
		return fmt.Errorf("%d pairs are blocked both ways, but %d in the index and %d for paths",
			want.Len(), v.blocked.Len(), avoided.Len())
	}
	return nil
}

// arrival records how a message that follows a name's routes reaches a group.
type arrival struct {
	count           int
	overBlockedPair bool
}

// checkPaths follows a name's routes from every group. They must not loop, must reach each announcing
// group of the same segment exactly once, and must use no blocked pair if another path exists.
func (v *View) checkPaths(record *NameRecord) error {
	groups := record.Groups()
	f := v.graph.Forest(groups)
	isLeaf := func(group string) bool { return v.graph.IsTenant(group) && !slices.Contains(groups, group) }
	joins := func(graph *spt.Graph, announcing, group string) bool {
		if len(v.guardEnforcingGroups()) > 0 {
			graph = graph.Induced(slices.DeleteFunc(graph.Vertices(), func(other string) bool { return other != group && isLeaf(other) }))
		}
		tree, ok := graph.Tree(announcing)
		return ok && tree.Reached(group)
	}
	for group := range v.Groups() {
		if slices.ContainsFunc(f.Hops(group.Name), func(hop topology.Hop) bool { return isLeaf(hop.Peer) }) {
			return fmt.Errorf("name %s from group %s goes to a tenant that does not announce it", record.Name, unicode15.Quote(group.Name))
		}
		reached := map[string]arrival{}
		if err := v.walkHops(f, record.Name, [2]string{group.Name, ""}, reached, 0); err != nil {
			return err
		}
		for _, segment := range v.graph.Segments() {
			for _, announcing := range groups {
				if joins(segment.Graph, announcing, group.Name) && announcing != group.Name && reached[announcing].count != 1 {
					return fmt.Errorf("name %s from group %s reaches group %s %d times",
						record.Name, unicode15.Quote(group.Name), unicode15.Quote(announcing), reached[announcing].count)
				}
				// A tenant that is a leaf of the tree has only one parent. If blocked pairs separate
				// the announcing groups, it cannot avoid them on the path to each group.
				hasChoice := len(groups) == 1 || !isLeaf(group.Name)
				if hasChoice && reached[announcing].overBlockedPair && joins(segment.Usable(), announcing, group.Name) {
					return fmt.Errorf("name %s from group %s comes to group %s over a blocked pair, and another path exists",
						record.Name, unicode15.Quote(group.Name), unicode15.Quote(announcing))
				}
			}
		}
	}
	return nil
}

// walkHops follows a name's hops recursively from the group at[0], which got the message from at[1],
// and records each arrival in reached.
func (v *View) walkHops(f *topology.Forest, name Name, at [2]string, reached map[string]arrival, depth int) error {
	group, from := at[0], at[1]
	if depth > v.groups.len() {
		return fmt.Errorf("name %s loops at group %s", name, unicode15.Quote(group))
	}
	blocked := depth > 0 && (reached[from].overBlockedPair || v.graph.Blocked().Has(from, group))
	reached[group] = arrival{count: reached[group].count + 1, overBlockedPair: blocked}
	for _, hop := range f.Hops(group) {
		if hop.Peer == from {
			continue
		}
		if !slices.Contains(v.graph.Neighbors(group), hop.Peer) {
			return fmt.Errorf("name %s: hop %s~%s is not in the topology", name, group, hop.Peer)
		}
		if err := v.walkHops(f, name, [2]string{hop.Peer, group}, reached, depth+1); err != nil {
			return err
		}
	}
	return nil
}
