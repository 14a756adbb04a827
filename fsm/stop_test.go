package fsm

import "testing"

func TestResumedSessionDoesNotEndAStop(t *testing.T) {
	h, _ := hubsAndSites(t, SchemaVersion)
	h.must(stepAsideCommand(h.commandSession("a/n")))
	stopping := h.node("a/n").Aside
	resumed := registerCommand(h.sessionName(), "a", "n", "a-n.test:1")
	resumed.GetRegisterNode().Held, resumed.GetRegisterNode().Resumed = true, true
	h.must(resumed)
	equal(t, "the mark", h.node("a/n").Aside, stopping)
}

func TestGroupIsAsFitAsItsFittestNode(t *testing.T) {
	h, name := hubsAndSites(t, SchemaVersion)
	h.register("a", "2")
	for _, id := range []string{"a/n", "b/n", "a/2"} {
		h.must(drainCommand(id, true))
	}
	h.expectPath(name, "y", "a", "x")
}

func TestInstanceOnADrainedNodeReplacesNoOther(t *testing.T) {
	h, _ := hubsAndSites(t, SchemaVersion)
	h.announce(h.commandSession("a/n"), appName("service", 1))
	h.announce(h.commandSession("b/n"), appName("service", 2))
	_, sole := h.view().SoleService(h.node("a/n"))
	equal(t, "the only instance beside another", sole, false)

	h.must(drainCommand("b/n", true))
	_, sole = h.view().SoleService(h.node("a/n"))
	equal(t, "the only instance beside a drained one", sole, true)
}

func TestNobodyWaitsForTheRoutesOfANodeThatStops(t *testing.T) {
	h, _ := hubsAndSites(t, SchemaVersion)
	h.must(drainCommand("a/n", true))
	h.must(stepAsideCommand(h.commandSession("b/n")))
	equal(t, "b has confirmed", h.view().FollowsPaths(h.node("b/n")), false)
	h.confirm("x/n", "y/n")
	equal(t, "unconfirmed neighbours", len(h.view().Unconfirmed(h.node("a/n"))), 0)
}

func TestRefusedRouteIsNoConfirmation(t *testing.T) {
	h, name := hubsAndSites(t, SchemaVersion)
	h.must(drainCommand("a/n", true))
	h.confirm("b/n", "x/n")
	h.must(h.failing(reconciledCommand("y/n", h.commandSession("y/n"), h.view().Index()), "no", name))
	if waiting := h.view().Unconfirmed(h.node("a/n")); len(waiting) != 1 || waiting[0].ID != "y/n" {
		t.Errorf("the unconfirmed neighbours are %v, want y/n", waiting)
	}
}

func TestLinkWithAGroupThatIsDownIsNotLacking(t *testing.T) {
	h, _ := hubsAndSites(t, SchemaVersion)
	h.registerWithSidecar("z", "n", false)
	equal(t, "a link is lacking while z is connected", h.view().LacksLink(h.node("a/n")), true)
	h.lose(h.commandSession("z/n"))
	equal(t, "a link is lacking while z is down", h.view().LacksLink(h.node("a/n")), false)
}

func TestDrainedGroupStillJoinsOthersIfTheDetourIsTooLong(t *testing.T) {
	for ring, tooLong := range map[string]bool{"abcdefg": false, "abcdefgh": true} {
		h := newHistoryOf(t, SchemaVersion)
		var pairs [][2]string
		for i := range ring {
			pairs = append(pairs, [2]string{string(ring[i]), string(ring[(i+1)%len(ring)])})
		}
		h.must(topologyCommand(linksSegment(DefaultSegment, pairs...)))
		for _, group := range ring {
			h.register(string(group), "n")
		}
		h.stand()
		h.must(drainCommand("a/n", true))
		_, joins := h.view().StillJoins("a")
		equal(t, "a still joins two groups of "+ring, joins, tooLong)
	}
}
