package fsm

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// hasGuardSchema reports whether guardSchema is active. Under a guard, the sidecars of trusted groups
// filter the messages of tenants. The state routes every message through those sidecars: under an
// enforced guard tenants dial, and relay only the names that they announce (protocol G4).

func (t *tables) hasGuardSchema() bool { return t.meta.ActiveSchema >= guardSchema }

// Guard returns the fleet's guard configuration, or nil. It returns nil before guardSchema, since a
// replica of an older version may have stored a guard as an unknown field.
func (t *tables) Guard() *slimcppb.Guard {
	if !t.hasGuardSchema() {
		return nil
	}
	return t.fleet.GetGuard()
}

// TrustsNobody reports whether there is a guard and none of its trusted groups has a node record. Once
// groups have joined, that is a mistake in the file: each hub then counts as a tenant, and neither
// filters nor relays.
func (t *tables) TrustsNobody() bool {
	return t.Guard() != nil && !slices.ContainsFunc(t.Guard().GetTrusted(), func(group string) bool {
		_, known := t.Group(group)
		return known
	})
}

// guardEnforcingGroups returns the guard's trusted groups, or nil if there is no guard or it only reports.
func (t *tables) guardEnforcingGroups() []string {
	if t.Guard().GetReport() {
		return nil
	}
	return t.Guard().GetTrusted()
}

// MayDial reports whether the guard lets one group dial another.
func (t *tables) MayDial(from, to string) bool { return t.graph.MayDial(from, to) }

// planIfGuardAllows returns plan, or an empty plan if the guard forbids its direction.
func (t *tables) planIfGuardAllows(plan dialPlan) dialPlan {
	if plan.isPossible() && !t.MayDial(plan.sources[0].Group, plan.dialled[0].Group) {
		return dialPlan{}
	}
	return plan
}

// onGuardChanged rebuilds the graph and makes all links match it, after a change of the groups that
// enforce the guard. That covers any change of the topology in the same command.
func (a *applier) onGuardChanged() {
	a.graph = a.buildGraph(a.presentGroups())
	a.syncAllLinksWithTopology()
}

// onGuardSchemaActivated rebuilds the graph when the cluster is upgraded to guardSchema. It raises
// TreesRevision only if a path may change.
func (a *applier) onGuardSchemaActivated() {
	if len(a.guardEnforcingGroups()) > 0 {
		a.onGuardChanged()
		return
	}
	a.graph = a.buildGraph(a.presentGroups())
	if a.blocked.Len() > 0 && a.graph.SegmentCount() > 1 {
		a.bumpTreesRevision()
	}
}

// reverseLinkIfForbidden replaces the link of two groups if a trusted group has dialled a tenant, so
// that the tenant dials.
func (a *applier) reverseLinkIfForbidden(group, peer string) {
	if a.graph.IsTenant(group) == a.graph.IsTenant(peer) {
		return
	}
	if link, ok := a.LinkBetween(group, peer); ok && !a.MayDial(link.SourceGroup, link.DestGroup) {
		a.recreateLink(link, "under the guard, the tenant dials")
		*a.linkBudget -= 2 * linkCost
	}
}

// guardChange describes what the guard of a new fleet configuration would change.
type guardChange struct {
	guardRemoved, trustsNobody bool
	// beginsToGuardNothing is true if groups are linked, and an enforced guard would newly trust none of them.
	beginsToGuardNothing bool
	// distrusted are the groups in use that would no longer enforce the guard, and keep a neighbour.
	distrusted []string
	// reversedPairs are the pairs of groups whose link would be replaced by one in the other direction.
	// separatedPairs would lose their path.
	reversedPairs, separatedPairs [][2]string
}

// compareGuards returns what the guard of the state after would change. It compares paths over the
// current links, so a path over a link that does not work is not counted as lost.
func compareGuards(before, after *tables) guardChange {
	c := guardChange{guardRemoved: before.Guard() != nil && after.Guard() == nil, trustsNobody: after.TrustsNobody()}
	samePaths := slices.Equal(before.guardEnforcingGroups(), after.guardEnforcingGroups()) && proto.Equal(before.fleet.GetTopology(), after.fleet.GetTopology())
	if len(after.guardEnforcingGroups()) == 0 || samePaths {
		return c
	}
	graph := after.buildGraph(before.presentGroups())
	c.beginsToGuardNothing = c.trustsNobody && before.pairs.len() > 0 && (len(before.guardEnforcingGroups()) == 0 || !before.TrustsNobody())
	c.distrusted = slices.DeleteFunc(withoutGroups(before.guardEnforcingGroups(), after.guardEnforcingGroups()), func(group string) bool {
		return !before.isInUse(group) || len(graph.Neighbors(group)) == 0
	})
	for pair := range scan(before.pairs) {
		if link, ok := before.Link(pair.linkID); ok && graph.Allowed(pair.a, pair.b) && !graph.MayDial(link.SourceGroup, link.DestGroup) {
			c.reversedPairs = append(c.reversedPairs, [2]string{pair.a, pair.b})
		}
	}
	c.separatedPairs = before.reachabilityIn(before.graph).LostIn(before.reachabilityIn(graph))
	return c
}

// reachabilityIn returns which groups of a graph reach each other over the pairs that have, or can get,
// a working link.
func (t *tables) reachabilityIn(graph *topology.Graph) *topology.Ways {
	return graph.Ways(func(a, b string) bool {
		if link, ok := t.LinkBetween(a, b); ok && graph.MayDial(link.SourceGroup, link.DestGroup) {
			return !link.blocksPair()
		}
		return t.canDialIn(graph, a, b)
	})
}

// canDialIn reports whether one of two groups has an endpoint that a graph lets the other dial.
func (t *tables) canDialIn(graph *topology.Graph, a, b string) bool {
	return t.hasDialableNode(b) && graph.MayDial(a, b) || t.hasDialableNode(a) && graph.MayDial(b, a)
}

// unguardingEffects returns how the change leaves links without a guard, as a misspelt trusted group does.
func (c guardChange) unguardingEffects() []string {
	switch {
	case len(c.destructiveEffects()) > 0:
		return nil
	case c.beginsToGuardNothing:
		return []string{"no group in guard.trusted has a node, so nothing would be guarded"}
	case len(c.distrusted) > 0:
		return []string{"it turns the guard off at " + formatGroups(c.distrusted)}
	}
	return nil
}

func (c guardChange) destructiveEffects() []string {
	switch {
	case c.guardRemoved:
		return []string{"it removes the guard"}
	case c.trustsNobody && len(c.separatedPairs) > 0:
		return []string{"no group in guard.trusted has a node, so it separates groups that talk: " + formatPairs(c.separatedPairs)}
	}
	return nil
}

func (c guardChange) descriptionLines() (lines []string) {
	if len(c.reversedPairs) > 0 {
		lines = append(lines, fmt.Sprintf("links that turn, so that the tenant dials: %d: %s", len(c.reversedPairs), formatPairs(c.reversedPairs)))
	}
	if len(c.separatedPairs) > 0 {
		lines = append(lines, fmt.Sprintf("groups that lose their path under the guard: %d: %s", len(c.separatedPairs), formatPairs(c.separatedPairs)))
	}
	return lines
}
