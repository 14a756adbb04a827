package northbound

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// powerOff lets the first node of a hub lose its power.
func (f *fleet) powerOff(hub string) {
	id := hub + "/1"
	f.do(&slimcppb.SetAside{NodeId: id, Session: f.sessions[id].name, State: fsm.Unreachable})
	f.lose(id)
	f.avoid(id)
}

// returnWithoutLinks registers a node of a hub, and fails each dial of that hub's links.
func (f *fleet) returnWithoutLinks(id string) {
	hub, _, _ := strings.Cut(id, "/")
	f.register(id, gateway(hub+"-ext:1"))
	for _, link := range slices.Collect(f.view().Links()) {
		if source, _ := f.view().Node(link.SourceNode); link.Live() && source.Connected() && (link.SourceGroup == hub || link.DestGroup == hub) {
			f.failLink(link.SourceGroup, link.DestGroup)
		}
	}
	f.confirmAll()
}

// repairLink lets the next dial of a link succeed.
func (f *fleet) repairLink(a, b string) {
	link := f.link(a, b)
	f.reconciled(link.SourceNode, dialled(link, ""))
	f.claim(link.EndpointNode, link)
}

func threeHubs(t *testing.T) *fleet {
	f := hubFleet(t, "h i a b", spokes("all", "*", "h", "i", "j"))
	f.register("j/1", gateway("j-ext:1"))
	f.linkUp()
	return f
}

// A hub that has restarted is connected a moment before its links are up. If its outage has lost no
// message, that moment loses none either.
func TestReturningHubThatLacksLinksIsALossOnlyIfItIsNeeded(t *testing.T) {
	tenants := func(t *testing.T) *fleet { return hubFleet(t, "h i a b", tenantSegments()) }
	chain := func(groups string) func(*testing.T) *fleet {
		return func(t *testing.T) *fleet { return serviceFleet(t, "abhcd", "a", chainOf(groups)) }
	}
	restart := func(f *fleet) { f.powerOff("h"); f.returnWithoutLinks("h/1") }
	restartAndLink := func(group string) func(*fleet) { return func(f *fleet) { restart(f); f.repairLink(group, "h") } }
	for name, c := range map[string]struct {
		build  func(*testing.T) *fleet
		change func(*fleet)
		want   diagnose.Impact
	}{
		"a spare":                  {twoHubs, restart, diagnose.None},
		"a spare of tenants":       {tenants, restart, diagnose.None},
		"a spare with a new node":  {twoHubs, func(f *fleet) { f.powerOff("h"); f.returnWithoutLinks("h/2") }, diagnose.None},
		"a second spare is down":   {threeHubs, func(f *fleet) { f.powerOff("i"); restart(f) }, diagnose.None},
		"a second spare returns":   {threeHubs, func(f *fleet) { f.powerOff("i"); restart(f); f.returnWithoutLinks("i/1") }, diagnose.None},
		"the only hub":             {oneHub, restart, diagnose.Loss},
		"the other hub is down":    {twoHubs, func(f *fleet) { f.powerOff("i"); restart(f) }, diagnose.Loss},
		"the other hub returns":    {twoHubs, func(f *fleet) { f.powerOff("i"); restart(f); f.returnWithoutLinks("i/1") }, diagnose.Loss},
		"it has the only instance": {twoHubs, func(f *fleet) { restart(f); f.announce("h/1", "only") }, diagnose.Loss},
		"it has an application":    {twoHubs, func(f *fleet) { restart(f); f.announce("h/1", "a") }, diagnose.Loss},
		// Without h, each of its neighbours still has a link that works.
		"the middle of a chain": {chain("abhcd"), restart, diagnose.Loss},
		"a part of a ring":      {chain("abhcda"), restart, diagnose.None},

		"a spare of tenants with one link":    {tenants, restartAndLink("a"), diagnose.None},
		"the middle of a chain with one link": {chain("abhcd"), restartAndLink("b"), diagnose.Loss},
		"the only hub with one link":          {oneHub, restartAndLink("a"), diagnose.Loss},
	} {
		t.Run(name, func(t *testing.T) {
			f := c.build(t)
			c.change(f)
			f.confirmAll()
			wantImpact(t, f.diagnosis().Findings, slimcppb.Reason_REASON_LINK_FAILED, c.want)
			if answer := f.convergence(); answer.GetConverged() || (answer.Summary == nil) != (c.want == diagnose.None) {
				t.Errorf("converged: %v, with the summary %v", answer.GetConverged(), answer.GetSummary())
			}
		})
	}
}

// The links of a hub come up one after the other. Here only the link of site a is up.
func TestReturningHubWithOneLinkIsALossOnlyIfItIsNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*fleet)
		want   diagnose.Impact
	}{
		"a spare":                      {func(*fleet) {}, diagnose.None},
		"the other hub is down":        {func(f *fleet) { f.powerOff("i") }, diagnose.Loss},
		"b cannot reach the other hub": {func(f *fleet) { f.failLink("b", "i") }, diagnose.Loss},
		"a cannot reach the other hub": {func(f *fleet) { f.failLink("a", "i") }, diagnose.Loss},
	} {
		t.Run(name, func(t *testing.T) {
			f := twoHubs(t)
			c.before(f)
			f.powerOff("h")
			f.returnWithoutLinks("h/1")
			f.repairLink("a", "h")
			f.confirmAll()
			ofHub := f.diagnosis().Findings.Where(func(f *diagnose.Finding) bool { return slices.Contains(f.Groups, "h") })
			wantImpact(t, ofHub, slimcppb.Reason_REASON_LINK_FAILED, c.want)
			if answer := f.convergence(); answer.GetConverged() || (answer.Summary == nil) != (c.want == diagnose.None) {
				t.Errorf("converged: %v, with the summary %v", answer.GetConverged(), answer.GetSummary())
			}
		})
	}
}

func TestLinksOfAReturningSpareHubBlockConvergenceInEachState(t *testing.T) {
	f := twoHubs(t)
	f.powerOff("h")
	f.register("h/1", gateway("h-ext:1"))
	for _, group := range []string{"a", "b", "i"} {
		f.cutLink(group, "h")
	}
	f.failLink("a", "h")
	f.reconciled("b/1", dialled(f.link("b", "h"), ""))
	f.confirmAll()
	f.pass(time.Minute)
	all := f.diagnosis().Findings
	for _, reason := range []slimcppb.Reason{
		slimcppb.Reason_REASON_LINK_FAILED, slimcppb.Reason_REASON_LINK_UNCLAIMED, slimcppb.Reason_REASON_LINK_PENDING,
	} {
		wantImpact(t, all.Where(func(f *diagnose.Finding) bool { return f.Blocking }), reason, diagnose.None)
	}
}

// Until its own link with the hub is up, a site reaches the hub's names through the other hub and another site.
func TestAReturningHubMakesNoPathTooLong(t *testing.T) {
	f := hubFleet(t, "i a b", bothHubs())
	f.register("a/2", inner())
	f.register("i/2", gateway("i-ext:2"))
	f.register("c/1", inner())
	f.linkUp()
	f.pass(time.Minute)
	f.register("h/1", gateway("h-ext:1"))
	f.register("h/2", inner())
	f.announce("h/2", "of-the-hub")
	f.repairLink("c", "h")
	f.failLink("b", "h")
	f.failLink("a", "h")
	f.confirmAll()
	isTooLong := func() bool {
		return slices.ContainsFunc(f.diagnosis().Findings, func(found *diagnose.Finding) bool { return found.Reason == slimcppb.Reason_REASON_PATH_TOO_LONG })
	}
	if isTooLong() {
		t.Error("a detour of a moment is blamed on the topology")
	}
	if f.pass(time.Minute); !isTooLong() {
		t.Error("a detour that lasts and loses messages is not reported")
	}
}
