package fsm

import (
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func avoidCommand(id string, last SessionName, links ...*Link) *slimcppb.Command {
	avoid := &slimcppb.AvoidLinks{NodeId: id, LastSession: last.Proto()}
	for _, link := range links {
		avoid.LinkIds = append(avoid.LinkIds, link.ID)
	}
	return &slimcppb.Command{Term: testTerm, Payload: &slimcppb.Command_AvoidLinks{AvoidLinks: avoid}}
}

func hungCommand(id string, session SessionName, link *Link) *slimcppb.Command {
	command := silentCommand(id, session, true)
	command.GetObserved().HungLinks = []string{link.ID}
	return command
}

// flowing is a fleet of one node in each group, in which all links stand and each group
// announces a name like its own.
func flowing(t *testing.T, schema uint32, pairs [][2]string, groups ...string) (*history, map[string]SessionName) {
	t.Helper()
	h := newHistoryOf(t, schema)
	h.must(topologyCommand(linksSegment(DefaultSegment, pairs...)))
	sessions := map[string]SessionName{}
	for _, group := range groups {
		sessions[group] = h.register(group, "n1")
		h.announce(sessions[group], appName(group, 1))
	}
	h.stand()
	return h, sessions
}

func flowingRing(t *testing.T, schema uint32) (*history, map[string]SessionName) {
	t.Helper()
	return flowing(t, schema, chainPairs("a", "b", "c", "d", "a"), "a", "c", "d", "b")
}

func TestNewLinkIsAvoidedUntilItStands(t *testing.T) {
	for schema, before := range map[uint32][]string{flowSchema - 1: {"a", "c"}, flowSchema: {"a", "b", "c"}} {
		h, _ := flowing(t, schema, chainPairs("a", "b", "c"), "a", "b", "c")
		h.must(mesh())
		h.expectPath(appName("c", 1), before...)
		h.check()
		h.stand()
		h.expectPath(appName("c", 1), "a", "c")
	}
}

func TestLinkIsAvoidedFromItsFirstFailedDial(t *testing.T) {
	h, sessions := flowingRing(t, flowSchema)
	link := h.between("a", "b")
	h.must(observedCommand(link.SourceNode, sessions["b"], seenDown(link, "reset")))
	h.must(replaceCommand(h.link(link.ID)))
	h.expectPath(appName("c", 1), "a", "b", "c") // neither a loss nor a new id moves a route
	h.must(replaceCommand(h.fail(h.between("a", "b"))))
	h.expectPath(appName("c", 1), "a", "d", "c")
	h.reopen()
	h.expectPath(appName("c", 1), "a", "d", "c")
	h.stand()
	h.expectPath(appName("c", 1), "a", "b", "c")
}

// Each change of the trees has every gateway compare and confirm all its routes.
func TestLinksThatNoPathCanAvoidLeaveTheTreesAlone(t *testing.T) {
	for name, pairs := range map[string][][2]string{"mesh": {{"*", "*"}}, "star": {{"a", "*"}}} {
		h, _ := flowing(t, flowSchema, pairs, "a", "b", "c")
		changes := h.changesOf(func() {
			h.register("new", "n1")
			if name == "star" {
				h.fail(h.between("a", "new"))
			}
			h.stand()
		})
		equal(t, "the trees of a "+name+" have changed", changes.Trees, false)
	}
}

func TestAbsentTransitGroupKeepsTheRoutesToItself(t *testing.T) {
	h, sessions := flowingRing(t, flowSchema)
	avoid := func() *slimcppb.Command {
		return avoidCommand("b/n1", sessions["b"], h.between("a", "b"), h.between("b", "c"))
	}
	h.refuse(avoid(), ErrStale)
	h.lose(sessions["b"])
	h.must(avoid())
	h.expectPath(appName("c", 1), "a", "d", "c")
	h.expectPath(appName("b", 1), "a", "b")
	h.expectPath(appName("b", 1), "c", "b")
	h.check()

	// A stream that lives on has kept its links.
	resumed := registerCommand(h.sessionName(), "b", "n1", h.node("b/n1").Details[0].ExternalEndpoint)
	resumed.GetRegisterNode().Resumed = true
	h.must(resumed)
	h.expectPath(appName("c", 1), "a", "b", "c")
}

func TestPairWithoutALinkIsAvoidedWhileAGroupIsAway(t *testing.T) {
	h, sessions := flowing(t, flowSchema, chainPairs("a", "c", "d", "b"), "a", "b", "c", "d")
	h.lose(sessions["b"])
	h.must(topologyCommand(linksSegment(DefaultSegment, chainPairs("a", "c", "d", "b", "a")...)))
	h.unlinked("a", "b")
	h.expectPath(appName("d", 1), "a", "c", "d")
	h.check()
}

// A replica of the version before must come to the same state until the upgrade is finalized.
func TestOlderSchemaKeepsNoFlagOfFlow(t *testing.T) {
	h, sessions := flowingRing(t, flowSchema-1)
	link := h.between("a", "b")
	h.must(observedCommand(link.SourceNode, sessions["b"], seenDown(link, "reset")))
	reconciled := reconciledCommand("b/n1", sessions["b"], 0, refused(h.link(link.ID), "connection refused"))
	reconciled.GetNodeReconciled().TestedLinks, reconciled.GetNodeReconciled().StaleLinks = []string{link.ID}, []string{link.ID}
	h.must(reconciled)
	h.must(hungCommand("b/n1", sessions["b"], link))
	h.lose(sessions["b"])
	h.refuse(avoidCommand("b/n1", sessions["b"], link), ErrInactiveSchema)
	h.expectPath(appName("c", 1), "a", "b", "c")
	h.check() // which refuses such marks
}

// A replica of an earlier version drops the cause, so the states would differ.
func TestCauseOfAFailedDialIsStoredFromItsSchemaOn(t *testing.T) {
	for schema, want := range map[uint32]bool{failedDialSchema - 1: false, failedDialSchema: true} {
		h, _ := flowingRing(t, schema)
		h.register("e", "n1")
		h.must(mesh())
		link := h.between("a", "e")
		ack := refused(link, "tunnel")
		ack.FailedDial = &slimcppb.FailedDial{TunnelWithoutProxy: true}
		h.must(reconciledCommand(link.SourceNode, h.commandSession(link.SourceNode), 0, ack))
		h.reopen()
		equal(t, "the link has the cause", h.link(link.ID).FailedDial.GetTunnelWithoutProxy(), want)
	}
}
