package fsm

import (
	"slices"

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
