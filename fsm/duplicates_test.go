package fsm

import (
	"testing"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func markSessionsCommand(id string, duplicate bool, sessions ...SessionName) *slimcppb.Command {
	mark := &slimcppb.MarkSessions{NodeId: id, Duplicate: duplicate}
	for _, session := range sessions {
		mark.Sessions = append(mark.Sessions, session.Proto())
	}
	return &slimcppb.Command{Schema: duplicateSchema, Term: testTerm, Payload: &slimcppb.Command_MarkSessions{MarkSessions: mark}}
}

func passCommand(id string, from SessionName) *slimcppb.Command {
	pass := &slimcppb.PassCommands{NodeId: id, Session: from.Proto()}
	return &slimcppb.Command{Schema: duplicateSchema, Term: testTerm, Payload: &slimcppb.Command_PassCommands{PassCommands: pass}}
}

func TestOverlapCountsOnlyForSessionsThatProbesCannotTellApart(t *testing.T) {
	for name, c := range map[string]struct {
		endpoint, address string
		after             time.Duration
		want              bool
	}{
		"two streams from one host":            {"n1.test:1", "10.0.0.1:5001", 61 * time.Second, true},
		"a reconnect, not yet noticed":         {"n1.test:1", "10.0.0.1:5001", 60 * time.Second, false},
		"another host":                         {"n1.test:1", "10.0.0.2:5000", time.Hour, false},
		"another endpoint behind one balancer": {"other.test:1", "10.0.0.1:5001", time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := meshed(t)
			first := registerCommand(h.sessionName(), "a", "n1", "n1.test:1")
			first.GetRegisterNode().PeerAddress = "10.0.0.1:5000"
			h.must(first)
			h.clock = h.clock.Add(time.Hour)
			second := registerCommand(h.sessionName(), "a", "n1", c.endpoint)
			second.GetRegisterNode().PeerAddress = c.address
			h.must(second)
			older, newer, double := h.node("a/n1").Overlap(h.clock.Add(c.after))
			equal(t, "double", double, c.want)
			if double {
				equal(t, "older", older.PeerAddress, "10.0.0.1:5000")
				equal(t, "newer", newer.PeerAddress, c.address)
			}
			h.lose(sessionNameFromProto(first.GetRegisterNode().GetSession()))
			_, _, double = h.node("a/n1").Overlap(h.clock.Add(time.Hour))
			equal(t, "double after one is gone", double, false)
			h.lose(sessionNameFromProto(second.GetRegisterNode().GetSession()))
			_, _, double = h.node("a/n1").Overlap(h.clock.Add(time.Hour))
			equal(t, "double without a session", double, false)
		})
	}
}

func TestOverlapWithAHalfOpenSessionDoesNotCount(t *testing.T) {
	for halfOpen := range 2 {
		h := newHistoryOf(t, duplicateSchema)
		sessions := []SessionName{h.sessionName(), h.sessionName()}
		for _, session := range sessions {
			h.must(registerCommand(session, "a", "n", "n.test:1"))
		}
		_, _, overlaps := h.node("a/n").Overlap(h.clock.Add(time.Hour))
		equal(t, "before the mark", overlaps, true)
		h.must(markSessionsCommand("a/n", false, sessions[halfOpen]))
		_, _, overlaps = h.node("a/n").Overlap(h.clock.Add(time.Hour))
		equal(t, "with the mark", overlaps, false)
	}
}

func TestNodeSharesItsIDWhileTwoMarkedSessionsLast(t *testing.T) {
	h := newHistoryOf(t, duplicateSchema)
	original, copied := h.registerWithSidecar("a", "n", false), h.registerWithSidecar("a", "n", false)
	equal(t, "before the mark", h.node("a/n").SharesID(), false)
	h.must(markSessionsCommand("a/n", true, original, copied))
	equal(t, "with the mark", h.node("a/n").SharesID(), true)
	h.must(markSessionsCommand("a/n", false, copied))
	equal(t, "with a copy that does not answer", h.node("a/n").SharesID(), false)
	h.must(markSessionsCommand("a/n", true, original, copied))
	h.lose(copied)
	h.refuse(markSessionsCommand("a/n", true, original, copied), ErrStale)
	h.refuse(markSessionsCommand("a/other", true, original), ErrUnknownNode)
	h.registerWithSidecar("a", "n", true)
	equal(t, "after the copy's end and a reconnect", h.node("a/n").SharesID(), false)
}

func TestCommandsPassOnceToEachOtherProcess(t *testing.T) {
	h := newHistoryOf(t, duplicateSchema)
	original, first, second := h.registerWithSidecar("a", "n", false), h.registerWithSidecar("a", "n", false), h.registerWithSidecar("a", "n", false)
	h.refuse(passCommand("a/n", second), ErrStale)
	h.must(markSessionsCommand("a/n", true, original, first, second))
	h.refuse(passCommand("a/n", first), ErrStale)
	for _, step := range [][2]SessionName{{second, first}, {first, original}} {
		h.must(passCommand("a/n", step[0]))
		command, _ := h.node("a/n").CommandSession()
		equal(t, "the command session", command.Name, step[1])
	}
	h.refuse(passCommand("a/n", original), ErrStale)
	h.check()
}

func TestEndOfACopyLeavesTheOriginalItsSidecarAndNotStopping(t *testing.T) {
	h := newHistoryOf(t, duplicateSchema)
	original, copied := h.registerWithSidecar("a", "n", false), h.registerWithSidecar("a", "n", false)
	h.must(markSessionsCommand("a/n", true, original, copied))
	h.must(stepAsideCommand(copied))
	h.must(goneCommand("a/n", copied))
	equal(t, "held", h.node("a/n").HasSidecar(), true)
	equal(t, "the mark", h.node("a/n").Aside.State, Returning)
}

func TestProcessThatGetsTheCommandsIsNotTheOneThatStops(t *testing.T) {
	h := newHistoryOf(t, duplicateSchema)
	original, copied := h.registerWithSidecar("a", "n", false), h.registerWithSidecar("a", "n", false)
	h.must(markSessionsCommand("a/n", true, original, copied))
	h.must(stepAsideCommand(copied))
	equal(t, "the mark before", h.node("a/n").Aside.State, Stopping)
	h.must(passCommand("a/n", copied))
	equal(t, "the mark", h.node("a/n").Aside.State, Returning)
}

func TestLinksLeadToTheProcessThatGetsTheCommands(t *testing.T) {
	h := newHistoryOf(t, duplicateSchema)
	h.must(mesh())
	original, copied := h.register("a", "n"), h.sessionName()
	h.registerInner("x", "n")
	ofOriginal := h.between("a", "x").Endpoint
	h.must(registerCommand(copied, "a", "n", "copy.test:1"))
	equal(t, "the link leads to the copy", h.between("a", "x").Endpoint != ofOriginal, true)
	h.must(markSessionsCommand("a/n", true, original, copied))
	h.must(passCommand("a/n", copied))
	equal(t, "the link's endpoint", h.between("a", "x").Endpoint, ofOriginal)
	h.check()
}
