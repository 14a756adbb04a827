package fsm

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// guardCommand gives the active configuration another guard.
func (h *history) guardCommand(report bool, trusted ...string) *slimcppb.Command {
	command := topologyCommand()
	config := command.GetSetFleetConfig().GetConfig()
	proto.Merge(config, h.view().Fleet())
	config.Guard = &slimcppb.Guard{Trusted: trusted, Report: report}
	if config.Names == nil {
		config.Names = &slimcppb.NameRules{Rules: []*slimcppb.NameRule{{Match: "*/*/*"}}}
	}
	return command
}

// goldenGuard turns the links that a hub has dialled.
func (h *history) goldenGuard() {
	h.must(mesh())
	h.register("guarding", "n1")
	h.must(h.guardCommand(false, "guarding"))
}

// dialsTenant has the chain c, a, h, in which the hub has dialled.
func dialsTenant(t *testing.T, schema uint32, endpoint string) *history {
	t.Helper()
	h := newHistoryOf(t, schema)
	h.must(topologyCommand(linksSegment(DefaultSegment, chainPairs("c", "a", "h")...)))
	h.register("c", "n")
	h.register("a", "n")
	h.must(registerCommand(h.sessionName(), "h", "n", endpoint))
	h.stand()
	equal(t, "the dialler", h.between("a", "h").SourceGroup, "h")
	return h
}

func TestGuardReversesALinkOnlyWhenItIsEnforced(t *testing.T) {
	h := dialsTenant(t, guardSchema, "h.test:1")
	old, ofTenants := h.between("a", "h"), h.between("a", "c")
	h.must(h.guardCommand(true, "h"))
	equal(t, "the link under report", h.between("a", "h").ID, old.ID)
	enforce := h.guardCommand(false, "h", "not-there-yet")
	equal(t, "the preview", h.view().FleetChange(h.after(enforce)).Lines(), []string{"links that turn, so that the tenant dials: 1: a↔h"})
	equal(t, "the effects", inShort(h.effects(enforce, ByFile)), "PATH_LOST c↔h; HUB_UNGUARDED a")
	h.must(enforce)
	h.reopen()
	h.check()
	equal(t, "the dialler", h.between("a", "h").SourceGroup, "a")
	equal(t, "the link of two tenants", h.between("a", "c").ID, ofTenants.ID)
	equal(t, "c reaches h", h.view().Reaches("c", "h"), false)

	back := replaceCommand(h.between("a", "h"))
	back.GetReplaceLink().SourceNodeId, back.GetReplaceLink().DialledNodeId = "h/n", "a/n"
	h.refuse(back, ErrStale)
}

func TestGuardLeavesAHubWithoutAnEndpointUnlinked(t *testing.T) {
	h := dialsTenant(t, guardSchema, "")
	enforce := h.guardCommand(false, "h")
	equal(t, "the effects", inShort(h.effects(enforce, ByFile)), "PATH_LOST a↔h c↔h")
	h.must(enforce)
	h.unlinked("a", "h")
	equal(t, "blocked", h.view().Blocked("a", "h"), true)
	h.check()
}

// A replica of 0.5.0 passes the key on as a field that it does not know.
func TestGuardWaitsForItsSchema(t *testing.T) {
	h := dialsTenant(t, guardSchema-1, "h.test:1")
	h.must(h.guardCommand(false, "h"))
	equal(t, "the dialler", h.between("a", "h").SourceGroup, "h")
	h.must(recordCommand("cp-1", guardSchema))
	h.must(finalizeCommand(guardSchema))
	equal(t, "the dialler", h.between("a", "h").SourceGroup, "a")
}

func TestGuardNeedsRules(t *testing.T) {
	h := dialsTenant(t, guardSchema, "h.test:1")
	h.must(h.guardCommand(false, "h"))
	if problems := FleetProblems(&slimcppb.FleetConfig{Guard: h.view().Guard()}); len(problems) != 1 {
		t.Errorf("the problems of a guard without rules are %q", problems)
	}
}

func TestGuardThatTrustsNobodyKeepsAReplicasFilePending(t *testing.T) {
	losses := func(h *history, report bool, trusted ...string) []string {
		return h.effects(h.guardCommand(report, trusted...), ByOwnFile).NeedingForce().Lines()
	}
	h := dialsTenant(t, guardSchema, "h.test:1")
	equal(t, "a missing comma", losses(h, false, "a h"), []string{"no group in guard.trusted (a h) has a node, so nothing would be guarded"})
	equal(t, "under report", len(losses(h, true, "a h")), 0)
	equal(t, "with one hub on record", len(losses(h, false, "h", "not-there-yet")), 0)
	equal(t, "before any group has joined", len(losses(newHistoryOf(t, guardSchema), false, "a h")), 0)
}

func TestGuardHoldsUnderRandomCommands(t *testing.T) {
	suite.Long(t)
	rapid.Check(t, func(t *rapid.T) {
		f := newFleetOf(t, guardSchema)
		trusted := rapid.SliceOfN(rapid.SampledFrom([]string{"hub", "a", "b"}), 1, 3).Draw(t, "trusted")
		for range 80 {
			before, command := wantedRoutes(f.view()), f.draw(t)
			if f.view().Guard() == nil && !UsesTemplate(f.view().Fleet()) {
				command = f.guardCommand(false, trusted...)
			}
			f.apply(command)
			f.check()
			view := f.view()
			for link := range view.Links() {
				if view.Guard() != nil && link.Live() && slices.Contains(trusted, link.SourceGroup) && !slices.Contains(trusted, link.DestGroup) {
					t.Fatalf("after %v: %s dials %s", command, link.SourceGroup, link.DestGroup)
				}
			}
			for route, revision := range wantedRoutes(view) {
				if _, known := before[route]; !known && revision != view.Index() {
					t.Fatalf("after %v: route %v is new, and has the revision %d", command, route, revision)
				}
			}
		}
	})
}
