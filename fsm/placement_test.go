package fsm

import (
	"maps"
	"slices"
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// registerPod gives the site a node with a sidecar, which nobody can dial.
func (h *history) registerPod(node string) {
	command := registerCommand(h.sessionName(), "site", node, "")
	command.GetRegisterNode().Held = true
	h.must(command)
}

// twoPods leaves both links of the site at its first node. Each node has an application.
func (h *history) twoPods() {
	h.must(topologyCommand(linksSegment(DefaultSegment, chainPairs("site", "hub-a", "hub-b", "site")...)))
	h.register("hub-a", "n")
	h.register("hub-b", "n")
	for _, node := range []string{"1", "2"} {
		h.registerPod(node)
		h.announce(h.commandSession("site/"+node), appName(node, 1))
	}
	h.stand()
}

// sourcesAfterReboots returns the nodes of the site that get a hub's new link in some tries.
func (h *history) sourcesAfterReboots(hub string) string {
	sources := map[string]bool{}
	for range 12 {
		session := h.commandSession(hub + "/n")
		h.lose(session)
		h.depart(hub+"/n", session)
		h.register(hub, "n")
		sources[h.node(h.between("site", hub).SourceNode).LocalID] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(sources)), " or ")
}

func TestWhichNodeDialsAHubThatReturns(t *testing.T) {
	withFaults := func(faults *slimcppb.SiblingFaults) func(*history) {
		return func(h *history) {
			command := siblingFaultsCommand("site/2", 1)
			command.GetSetSiblingFaults().Faults = faults
			h.must(command)
		}
	}
	one := &slimcppb.FaultyRoutes{Count: 1}
	for name, c := range map[string]struct {
		change func(*history)
		want   string
	}{
		"two nodes":                     {func(*history) {}, "2"},
		"the second has the other link": {func(h *history) { h.sourcesAfterReboots("hub-b") }, "1"},
		"three nodes":                   {func(h *history) { h.registerPod("3") }, "1"},
		"a third is drained":            {func(h *history) { h.registerPod("3"); h.must(drainCommand("site/3", true)) }, "1"},
		"the first is drained":          {func(h *history) { h.must(drainCommand("site/1", true)) }, "2"},
		"the second is drained":         {func(h *history) { h.must(drainCommand("site/2", true)) }, "1"},
		"the first has no application":  {func(h *history) { h.withdraw(h.commandSession("site/1"), appName("1", 1)) }, "1"},
		"the second has none":           {func(h *history) { h.withdraw(h.commandSession("site/2"), appName("2", 1)) }, "1"},
		"the second has no sidecar":     {func(h *history) { h.offer("site", "2", "") }, "1"},
		"a route is missing":            {withFaults(&slimcppb.SiblingFaults{Missing: one}), "1"},
		"a route is stale":              {withFaults(&slimcppb.SiblingFaults{Stale: one}), "2"},
		"there is a third hub":          {func(h *history) { h.must(mesh()); h.register("hub-c", "n") }, "1 or 2"},
		"the site lies between the hubs": {func(h *history) {
			h.must(topologyCommand(linksSegment(DefaultSegment, chainPairs("hub-a", "site", "hub-b")...)))
		}, "1 or 2"},
	} {
		h := newHistoryOf(t, placementSchema)
		h.twoPods()
		c.change(h)
		equal(t, name, h.sourcesAfterReboots("hub-a"), c.want)
	}
}

func TestAnOlderSchemaLeavesTheSourceToChance(t *testing.T) {
	h := newHistoryOf(t, placementSchema-1)
	h.twoPods()
	equal(t, "the source", h.sourcesAfterReboots("hub-a"), "1 or 2")
}

func TestAReplacedLinkStaysWithItsNode(t *testing.T) {
	h := newHistoryOf(t, placementSchema)
	h.twoPods()
	h.must(replaceCommand(h.between("site", "hub-a")))
	equal(t, "the source", h.between("site", "hub-a").SourceNode, "site/1")
}

func TestAGroupThatCanBeDialledIsNoSite(t *testing.T) {
	h := newHistoryOf(t, placementSchema)
	h.twoPods()
	_, found := h.view().HubLinks("site")
	equal(t, "a site without an endpoint", found, true)
	h.register("site", "3")
	_, found = h.view().HubLinks("site")
	equal(t, "a site with an endpoint", found, false)
}

// twoGateways leaves the link with hub-a at the site's first node, and that with hub-b at its second. The site
// routes a name of another site over hub-a.
func (h *history) twoGateways() {
	h.twoPods()
	h.must(drainCommand("site/1", true))
	h.sourcesAfterReboots("hub-b")
	h.must(drainCommand("site/1", false))
	h.must(topologyCommand(linksSegment(DefaultSegment, chainPairs("hub-a", "site", "hub-b", "far", "hub-a", "hub-b")...)))
	h.register("far", "n")
	h.announce(h.commandSession("far/n"), appName("far", 1))
	h.stand()
}

func TestADrainedHubWaitsForBothGatewaysOfASite(t *testing.T) {
	for name, c := range map[string]struct {
		schema    uint32
		confirmed []string
		want      string
	}{
		"only the old gateway has confirmed":    {placementSchema, []string{"site/1"}, "site/2"},
		"only the new one has":                  {placementSchema, []string{"site/2"}, "site/1"},
		"both have":                             {placementSchema, []string{"site/1", "site/2"}, ""},
		"an older schema asks only the new one": {placementSchema - 1, []string{"site/2"}, ""},
	} {
		h := newHistoryOf(t, c.schema)
		h.twoGateways()
		h.must(drainCommand("hub-a/n", true))
		h.confirm("hub-b/n", "far/n")
		h.confirm(c.confirmed...)
		var awaited []string
		for _, node := range h.view().Unconfirmed(h.node("hub-a/n")) {
			awaited = append(awaited, node.ID)
		}
		equal(t, name, strings.Join(awaited, " and "), c.want)
	}
}

// Each look at a gateway costs its links, so a hub of several nodes would cost the square of its sites.
func TestAGatewayWithSeveralLinksIsCheckedOnce(t *testing.T) {
	h := newHistoryOf(t, placementSchema)
	h.twoPods()
	h.stand()
	equal(t, "the links of the first node", len(h.view().GatewayLinks(h.node("site/1"))), 2)
	equal(t, "the gateways beside the second", len(slices.Collect(h.view().otherGateways(h.node("site/2")))), 1)
}
