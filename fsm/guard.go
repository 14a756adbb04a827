package fsm

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The sidecars of trusted groups judge the messages of tenants. The state's part is to lead every message
// past them: under an enforced guard tenants dial, and relay only names that they announce (protocol G4).

func (t *tables) guards() bool { return t.meta.ActiveSchema >= GuardSchema }

// Guard returns the guard of the fleet, or nil. A replica of an older version may have stored one as a
// field that it does not know, so the schema decides.
func (t *tables) Guard() *slimcppb.Guard {
	if !t.guards() {
		return nil
	}
	return t.fleet.GetGuard()
}

// TrustsNobody reports whether there is a guard, and none of its trusted groups has a node on record. Once groups
// have joined, that is a slip in the file: each hub then counts as a tenant, and neither guards nor relays.
func (t *tables) TrustsNobody() bool {
	return t.Guard() != nil && !slices.ContainsFunc(t.Guard().GetTrusted(), func(group string) bool {
		_, known := t.Group(group)
		return known
	})
}

// enforcers returns the trusted groups of a guard that is enforced.
func (t *tables) enforcers() []string {
	if t.Guard().GetReport() {
		return nil
	}
	return t.Guard().GetTrusted()
}

// MayDial reports whether the guard lets one group dial another.
func (t *tables) MayDial(from, to string) bool { return t.graph.MayDial(from, to) }

// permitted returns the way, or none if the guard forbids its direction.
func (t *tables) permitted(w way) way {
	if w.exists() && !t.MayDial(w.sources[0].Group, w.dialled[0].Group) {
		return way{}
	}
	return w
}

// guardChanged follows other enforcers, and any change of the topology that comes with them.
func (a *applier) guardChanged() {
	a.graph = a.expand(a.presentGroups())
	a.compareAllLinks()
}

// beginGuardSchema gives the trees a new revision only if a path may change.
func (a *applier) beginGuardSchema() {
	if len(a.enforcers()) > 0 {
		a.guardChanged()
		return
	}
	a.graph = a.expand(a.presentGroups())
	if a.blocked.Len() > 0 && a.graph.SegmentCount() > 1 {
		a.treesChanged()
	}
}

// turnLink replaces the link of a pair if a trusted group has dialled a tenant.
func (a *applier) turnLink(group, peer string) {
	if a.graph.IsTenant(group) == a.graph.IsTenant(peer) {
		return
	}
	if link, ok := a.LinkBetween(group, peer); ok && !a.MayDial(link.SourceGroup, link.DestGroup) {
		a.replace(link, "under the guard, the tenant dials")
		*a.linkBudget -= 2 * linkCost
	}
}

// guardChange is what the guard of another fleet configuration would change.
type guardChange struct {
	removed, trustsNobody bool
	// turned are the pairs whose links would be made anew, and parted those that would lose their path.
	turned, parted [][2]string
}

// compareGuards takes the links as they are now: a pair that is blocked counts as no way.
func compareGuards(before, after *tables) guardChange {
	c := guardChange{removed: before.Guard() != nil && after.Guard() == nil, trustsNobody: after.TrustsNobody()}
	samePaths := slices.Equal(before.enforcers(), after.enforcers()) && proto.Equal(before.fleet.GetTopology(), after.fleet.GetTopology())
	if len(after.enforcers()) == 0 || samePaths {
		return c
	}
	graph := after.expand(before.presentGroups())
	for pair := range scan(before.pairs) {
		if link, ok := before.Link(pair.linkID); ok && graph.Allowed(pair.a, pair.b) && !graph.MayDial(link.SourceGroup, link.DestGroup) {
			c.turned = append(c.turned, [2]string{pair.a, pair.b})
		}
	}
	c.parted = before.waysIn(before.graph).LostIn(before.waysIn(graph))
	return c
}

// waysIn returns the ways of a graph over the pairs that can have a working link.
func (t *tables) waysIn(graph *topology.Graph) *topology.Ways {
	return graph.Ways(func(a, b string) bool {
		if link, ok := t.LinkBetween(a, b); ok && graph.MayDial(link.SourceGroup, link.DestGroup) {
			return !link.shunned()
		}
		return t.dialable(b) && graph.MayDial(a, b) || t.dialable(a) && graph.MayDial(b, a)
	})
}

func (c guardChange) losses() []string {
	switch {
	case c.removed:
		return []string{"it removes the guard (the commands of 0.5.0 leave that key out of any file)"}
	case c.trustsNobody && len(c.parted) > 0:
		return []string{"no group in guard.trusted has a node, so it separates groups that talk: " + pairNames(c.parted)}
	}
	return nil
}

func (c guardChange) lines() (lines []string) {
	if len(c.turned) > 0 {
		lines = append(lines, fmt.Sprintf("links that turn, so that the tenant dials: %d: %s", len(c.turned), pairNames(c.turned)))
	}
	if len(c.parted) > 0 {
		lines = append(lines, fmt.Sprintf("groups that lose their path under the guard: %d: %s", len(c.parted), pairNames(c.parted)))
	}
	return lines
}
