package fsm

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func stepAsideCommand(session SessionName) *slimcppb.Command {
	return &slimcppb.Command{Schema: bypassSchema, Payload: &slimcppb.Command_StepAside{StepAside: &slimcppb.StepAside{Session: session.Proto()}}}
}

func setAsideCommand(id string, session SessionName, state slimcppb.AsideState, replaces uint64) *slimcppb.Command {
	set := &slimcppb.SetAside{NodeId: id, Session: session.Proto(), State: state, Replaces: replaces}
	return &slimcppb.Command{Schema: bypassSchema, Term: testTerm, Payload: &slimcppb.Command_SetAside{SetAside: set}}
}

// hubsAndSites has the hubs a and b, the sites x and y, and a name at x.
func hubsAndSites(t *testing.T, schema uint32) (*history, Name) {
	h, name := newHistoryOf(t, schema), appName("app", 1)
	h.must(topologyCommand(linksSegment(DefaultSegment, [2]string{"a", topology.Wildcard}, [2]string{"b", topology.Wildcard})))
	for _, group := range []string{"a", "b", "x", "y"} {
		h.registerWithSidecar(group, "n", false)
	}
	h.stand()
	h.announce(h.commandSession("x/n"), name)
	h.expectPath(name, "y", "a", "x")
	return h, name
}

func TestDrainedHubIsBypassedOnceAllItsNodesAre(t *testing.T) {
	h, name := hubsAndSites(t, SchemaVersion)
	sibling := h.register("a", "2")
	h.must(drainCommand("a/n", true))
	h.expectPath(name, "y", "a", "x")

	h.lose(sibling)
	equal(t, "trees changed", h.changesOf(func() { h.depart("a/2", sibling) }).Trees, true)
	h.expectPath(name, "y", "b", "x")
	equal(t, "the link", h.between("a", "x").Status, LinkApplied)
	h.reopen()
	h.expectPath(name, "y", "b", "x")

	equal(t, "trees changed", h.changesOf(func() { h.must(drainCommand("a/n", false)) }).Trees, true)
	h.expectPath(name, "y", "a", "x")
	h.check()
}

func TestHubThatWasDrainedLastCarriesTheMessages(t *testing.T) {
	h, name := hubsAndSites(t, SchemaVersion)
	h.must(drainCommand("a/n", true))
	h.must(drainCommand("b/n", true))
	h.must(drainCommand("a/n", true)) // To repeat a drain is no new one.
	h.reopen()
	h.expectPath(name, "y", "b", "x")

	h.must(stepAsideCommand(h.commandSession("b/n")))
	h.expectPath(name, "y", "a", "x")
}

func TestFinalizingMovesRoutesOffDrainedGroups(t *testing.T) {
	h, name := hubsAndSites(t, bypassSchema-1)
	h.must(drainCommand("a/n", true))
	h.refuse(stepAsideCommand(h.commandSession("a/n")), ErrInactiveSchema)
	h.reopen()
	h.expectPath(name, "y", "a", "x")

	h.must(recordCommand("cp-1", SchemaVersion))
	equal(t, "trees changed", h.changesOf(func() { h.must(finalizeCommand(SchemaVersion)) }).Trees, true)
	h.expectPath(name, "y", "b", "x")
	h.check()
}

func TestOnlyANewProcessEndsAStop(t *testing.T) {
	h, name := hubsAndSites(t, SchemaVersion)
	first := h.commandSession("a/n")
	h.must(stepAsideCommand(first))
	h.must(stepAsideCommand(first))
	stopping := h.node("a/n").Aside
	equal(t, "the index of a renewed mark", stopping.Index, h.view().Index())
	h.registerWithSidecar("a", "n", true)
	equal(t, "the mark after a move of the sidecar", h.node("a/n").Aside, stopping)

	returned := h.register("a", "n") // It has no sidecar any more.
	equal(t, "the state", h.node("a/n").Aside.State, Returning)
	h.refuse(stepAsideCommand(first), ErrStale)
	h.refuse(setAsideCommand("a/n", first, 0, h.node("a/n").Aside.Index), ErrStale)
	h.refuse(setAsideCommand("a/n", returned, 0, stopping.Index), ErrStale)
	h.refuse(setAsideCommand("a/n", returned, Unreachable+1, h.node("a/n").Aside.Index), ErrInvalid)
	h.stand()
	h.expectPath(name, "y", "b", "x")

	h.must(setAsideCommand("a/n", returned, 0, h.node("a/n").Aside.Index))
	h.expectPath(name, "y", "a", "x")
	h.check()
}

func TestHubWhoseEndWasSeenReturnsAlsoByAContinuedSession(t *testing.T) {
	h, _ := hubsAndSites(t, SchemaVersion)
	h.must(stepAsideCommand(h.commandSession("a/n")))
	h.must(goneCommand("a/n", h.commandSession("a/n")))
	h.registerWithSidecar("a", "n", true)
	equal(t, "the state", h.node("a/n").Aside.State, Returning)
}

func TestStepAsideIsApartFromADrain(t *testing.T) {
	h, _ := hubsAndSites(t, SchemaVersion)
	a, b := h.commandSession("a/n"), h.commandSession("b/n")
	h.must(drainCommand("a/n", true))
	h.must(stepAsideCommand(a))
	h.must(setAsideCommand("a/n", a, 0, h.node("a/n").Aside.Index))
	equal(t, "drained after a step back", h.node("a/n").Drained(), true)

	h.announce(b, appName("only", 1))
	h.must(stepAsideCommand(b))
	h.must(drainCommand("b/n", false))
	equal(t, "aside after an undrain", h.node("b/n").Aside.State, Stopping)
	h.lose(b)
	h.depart("b/n", b)
	equal(t, "lost services", len(h.node("b/n").recordedLostServices()), 1)
	h.check()
}

func TestRestoreKeepsThePresentStepsAside(t *testing.T) {
	h, _ := hubsAndSites(t, SchemaVersion)
	a := h.commandSession("a/n")
	h.must(stepAsideCommand(a))
	file := snapshotBytes(t, h.store)
	h.must(setAsideCommand("a/n", a, 0, h.node("a/n").Aside.Index))
	h.must(stepAsideCommand(h.commandSession("b/n")))
	h.restore(file)
	equal(t, "the bypassed hubs", [2]bool{h.view().Bypassed("a"), h.view().Bypassed("b")}, [2]bool{false, true})
	h.check()
}

// holdAndLose holds a group's node down for a minute, and then finds it unreachable. It returns the end of the hold.
func (h *history) holdAndLose(group string) time.Time {
	id, session := group+"/n", h.registerWithSidecar(group, "n", false)
	hold := setAsideCommand(id, session, Returning, 0)
	hold.GetSetAside().HoldMs = 60_000
	h.must(hold)
	held, _ := h.view().Node(id)
	h.must(setAsideCommand(id, session, Unreachable, held.Aside.Index))
	return held.Aside.HeldUntil
}

func TestHoldDownOutlastsAnOutageFromItsSchemaOn(t *testing.T) {
	for schema, lasts := range map[uint32]bool{lastingHoldDownSchema - 1: false, lastingHoldDownSchema: true} {
		for _, successor := range []string{"n", "next"} {
			h := newHistoryOf(t, schema)
			until := h.holdAndLose("a")
			lost, _ := h.view().Node("a/n")
			equal(t, "an unreachable node counts as held down", lost.IsHeldDown(), false)
			session := h.registerWithSidecar("a", successor, false)
			back, _ := h.view().Node("a/" + successor)
			shorter := setAsideCommand(back.ID, session, Returning, back.Aside.Index)
			shorter.GetSetAside().HoldMs = 1000
			h.must(shorter)
			back, _ = h.view().Node(back.ID)
			equal(t, "the hold goes on", back.Aside.HeldUntil.Equal(until), lasts)
		}
	}
}

func TestHoldDownThatEndsDuringAnOutageIsNotTakenOver(t *testing.T) {
	for _, successor := range []string{"n", "next"} {
		h := newHistoryOf(t, lastingHoldDownSchema)
		h.clock = h.holdAndLose("a")
		h.registerWithSidecar("a", successor, false)
		back, _ := h.view().Node("a/" + successor)
		equal(t, "the node is held down", back.IsHeldDown(), false)
	}
}
