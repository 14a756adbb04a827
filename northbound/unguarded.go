package northbound

import (
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file refuses segments that keep groups apart without a guard (protocol T4).

// canGuard reports whether a fleet has sidecars, or its sites get them by invitations. Only a sidecar can guard.
func (s *Service) canGuard(view *fsm.View, fleet *slimcppb.FleetConfig) bool {
	return s.whyCannotInvite == "" && fleet.GetRegistrationAuth() == fsm.SharedSecret || view.HasSidecars()
}

// checkTenantsAreGuarded refuses a change of the segments that adds tenants without a guard, even if it is forced.
func (s *Service) checkTenantsAreGuarded(before, after *fsm.View, command *slimcppb.Command) error {
	if !s.canGuard(before, after.Fleet()) {
		return nil
	}
	switch command.GetPayload().(type) {
	case *slimcppb.Command_SetFleetConfig:
		return unguardedError(before.UnguardedIn(after), after.Fleet(), "add to the file")
	case *slimcppb.Command_AddEdge, *slimcppb.Command_RemoveEdge, *slimcppb.Command_RemoveSegment:
		return unguardedError(before.UnguardedIn(after), after.Fleet(), `first apply the output of "slim-cp topology show" with`)
	}
	return nil
}

// unguardedError returns the refusal of unguarded tenants, with the lines that a file lacks. It returns nil for nil.
//
// The refusal leaves it to the operator to name the hubs. No topology shows who owns a group: a tenant between the
// hub and its supplier looks just like a hub between two tenants, and a trusted tenant is exempt from the guard.
func unguardedError(tenancy *fsm.Tenancy, fleet *slimcppb.FleetConfig, how string) error {
	if tenancy == nil {
		return nil
	}
	who := "groups"
	if tenancy.Apart != nil {
		who = "groups " + strings.Join(tenancy.Apart, " and ")
	}
	lines := "the line `guard: {trusted: [HUB], mode: enforce}`"
	if len(fleet.GetNames().GetRules()) == 0 {
		lines += " and the line `names: {rules: [{match: \"$group/*/*\", announce: [$group]}]}`"
	}
	return errorWithText(errState, "segments would keep %s apart, but without a guard either can take the names and messages of the other: "+
		"%s %s. In place of HUB, list the hubs that you run yourself, and no tenant: the guard does not check a trusted group. "+
		"To see first what the lines would refuse, write mode: report under both guard and names; the risk stays until you enforce them. "+
		"See docs/tenants.md", who, how, lines)
}
