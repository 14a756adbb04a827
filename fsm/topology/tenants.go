package topology

import (
	"cmp"
	"slices"

	"github.com/slim-cp/slim-cp/spt"
)

// Under a guard, a tenant relays only the names that it announces (protocol G4). So a name's tree grows
// only over the trusted groups and the name's announcers. The other tenants are then attached as
// leaves.
//
// Say that the tenants x and y are each linked with the hubs a and b, and that the pair of the hubs is
// blocked. Without a guard, a name of a would reach b through x. With one, b keeps its route over the
// blocked pair, and x and y are attached to a. A name of x still reaches both hubs, since x is its
// root.

// Trusting returns a copy of the graph in which every group outside trusted is a tenant. If trusted is
// empty, no group is a tenant.
func (g *Graph) Trusting(trusted []string) *Graph {
	e := g.expansion
	e.trusted = slices.Sorted(slices.Values(trusted))
	return newGraph(e, g.blocked)
}

// IsTenant reports whether a group relays only the names that it announces.
func (g *Graph) IsTenant(group string) bool {
	_, isTrusted := slices.BinarySearch(g.trusted, group)
	return len(g.trusted) > 0 && !isTrusted
}

// MayDial reports whether one group may dial another. A trusted group may not dial a tenant, since no
// guard would filter that link.
func (g *Graph) MayDial(from, to string) bool { return g.IsTenant(from) || !g.IsTenant(to) }

// HasBorders reports whether a message can get to a group that has no path back to its sender. It can by
// leaving its segment, or by passing a tenant.
func (g *Graph) HasBorders() bool { return g.SegmentCount() > 1 || len(g.trusted) > 0 }

// relaySubgraph returns the subgraph of the groups that may relay a name: the trusted groups, and the
// name's announcers in members.
func (g *Graph) relaySubgraph(graph *spt.Graph, members []string) *spt.Graph {
	return graph.Induced(slices.Sorted(slices.Values(slices.Concat(g.trusted, members))))
}

// leafReachability is what a tenant that is attached to a tree as a leaf reaches over working links:
// the root, another announcer, or neither. Lower is better.
type leafReachability int

const (
	reachesRoot leafReachability = iota
	reachesAnnouncer
	reachesNobody
)

// leafParent is a group of a name's tree, with the ratings by which a tenant chooses it as its parent.
type leafParent struct {
	group        string
	reachability leafReachability
	// pathLinks is the number of links from a leaf below this group to the root. worstBypass is the
	// Bypass of the most strongly avoided group on that path.
	pathLinks   int
	worstBypass Bypass
}

func (p leafParent) compare(other leafParent) int {
	if p.reachability != other.reachability || p.reachability == reachesNobody || max(p.pathLinks, other.pathLinks) > maxPathLinks {
		return cmp.Or(cmp.Compare(p.reachability, other.reachability), cmp.Compare(p.pathLinks, other.pathLinks), cmp.Compare(p.group, other.group))
	}
	return cmp.Or(p.worstBypass.Compare(other.worstBypass), cmp.Compare(p.pathLinks, other.pathLinks), cmp.Compare(p.group, other.group))
}

// leafParentsOf rates each group of a name's tree as a parent for the tenants that are attached as
// leaves. It returns each group after its own parent.
func (g *Graph) leafParentsOf(p segmentTree) (all []leafParent) {
	known := map[string]leafParent{}
	// top maps each group to its highest ancestor that it reaches without a blocked pair.
	top := map[string]string{}
	for group := range p.tree.Reach() {
		own := leafParent{group: group, pathLinks: 1}
		top[group] = group
		if parent, ok := p.tree.Parent(group); ok {
			own.pathLinks += known[parent].pathLinks
			own.worstBypass = slices.MaxFunc([]Bypass{known[parent].worstBypass, g.bypassed[group]}, Bypass.Compare)
			if !g.blocked.Has(group, parent) {
				top[group] = top[parent]
			}
		}
		known[group], all = own, append(all, own)
	}
	for i, own := range all {
		if at := slices.IndexFunc(p.announcers, func(member string) bool { return top[member] == top[own.group] }); at < 0 {
			all[i].reachability = reachesNobody
		} else if at > 0 {
			all[i].reachability = reachesAnnouncer
		}
	}
	return all
}

// withTenantLeaves returns the tree p with each neighbouring tenant that it lacks attached as a leaf,
// below that tenant's best parent.
func (g *Graph) withTenantLeaves(p segmentTree, graph *spt.Graph) segmentTree {
	tree, leaves := &assembledTree{parents: map[string]string{}}, map[string]leafParent{}
	for _, own := range g.leafParentsOf(p) {
		parent, _ := p.tree.Parent(own.group)
		tree.add(own.group, parent)
		for tenant := range graph.Neighbors(own.group) {
			offer := own
			if g.blocked.Has(tenant, own.group) {
				offer.reachability = reachesNobody
			}
			if best, known := leaves[tenant]; !p.tree.Reached(tenant) && (!known || offer.compare(best) < 0) {
				leaves[tenant] = offer
			}
		}
	}
	for _, tenant := range graph.Vertices() {
		if parent, isLeaf := leaves[tenant]; isLeaf {
			tree.add(tenant, parent.group)
		}
	}
	return segmentTree{tree: tree, announcers: p.announcers, tenantLeaves: leaves}
}

// reachableFrom returns a group and then all groups that it has a path to. No such path passes a tenant.
func (g *Graph) reachableFrom(graph *spt.Graph, group string) []string {
	if len(g.trusted) == 0 {
		tree, _ := graph.Tree(group)
		return slices.Collect(tree.Reach())
	}
	tree, _ := g.relaySubgraph(graph, []string{group}).Tree(group)
	return slices.Collect(g.withTenantLeaves(segmentTree{tree: tree, announcers: []string{group}}, graph).tree.Reach())
}
