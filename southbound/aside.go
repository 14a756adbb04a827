package southbound

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file answers a sidecar whose node is about to stop (protocol B2). Each answer follows from the
// state alone, so the sidecar may move to another replica meanwhile, and the leader may change.

const (
	// stopPause is the least time between two requests of one sidecar, since an answer may cost the links of the fleet.
	stopPause = 50 * time.Millisecond
	// electionTime is how long a replica may know no leader before it tells a hub not to wait for one.
	electionTime = 2 * time.Second
	// stepAsideTimeout bounds the proposal. The sidecar's next request repeats it.
	stepAsideTimeout = time.Second
	// renewAfter keeps a hub from stopping under a mark that the leader is about to end (protocol B3). It is
	// longer than one wait, since all neighbours have to confirm a renewed mark again.
	renewAfter = 90 * time.Second
)

// takeStopRequest never blocks. It drops a request that comes too soon.
func (st *stream) takeStopRequest(request *slimcppb.StopRequest) {
	if !st.sidecar.stopping.CompareAndSwap(false, true) {
		return
	}
	st.service.running.Go(func() {
		defer st.sidecar.stopping.Store(false)
		st.outbox.offer(note.Message(&slimcppb.SidecarNote{StopAnswer: st.answerStop(request)}))
		sleep.For(st.ctx, stopPause)
	})
}

func (st *stream) answerStop(request *slimcppb.StopRequest) *slimcppb.StopAnswer {
	view, session := st.service.store.View(), st.sessionName()
	if known, since := st.service.proposer.LeaderKnown(); !known && time.Since(since) >= electionTime {
		return &slimcppb.StopAnswer{WhyNot: "the cluster has no leader"}
	}
	node, registered := view.SessionNode(session)
	if !registered {
		return &slimcppb.StopAnswer{WaitsFor: "its registration"}
	}
	if command, _ := node.CommandSession(); command.Name != session && node.SharesID() {
		return &slimcppb.StopAnswer{WhyNot: "another process has its id, and gets the commands"}
	}
	if answer := judgeStop(view, node, request.GetImpatient(), time.Since(st.sidecar.steppedAt) < renewAfter); answer != nil {
		return answer
	}
	ctx, cancel := context.WithTimeout(st.ctx, stepAsideTimeout)
	defer cancel()
	step := &slimcppb.Command_StepAside{StepAside: &slimcppb.StepAside{Session: session.Proto()}}
	if result, err := st.service.propose(ctx, &slimcppb.Command{Schema: fsm.BypassSchema, Payload: step}); err == nil && result.Err == nil {
		st.sidecar.steppedAt = time.Now()
		st.log.Info("a hub steps aside, since it is about to stop")
	}
	return &slimcppb.StopAnswer{WaitsFor: "the leader to take the step aside"}
}

// judgeStop returns nil if the node should step aside now.
func judgeStop(view *fsm.View, node *fsm.Node, impatient, justStepped bool) *slimcppb.StopAnswer {
	// The successor of an evicted pod starts at once. It stays aside, so the stop goes on as it has begun.
	isUnderWay := node.Aside.State == fsm.Stopping && view.Bypassed(node.Group)
	if group, _ := view.Group(node.Group); node.State != fsm.NodePresent || group.Present > 1 && !isUnderWay {
		return &slimcppb.StopAnswer{WhyNot: "its group has other nodes"}
	}
	if !view.Relays(node.Group) {
		return &slimcppb.StopAnswer{WhyNot: "no messages of other groups pass it"}
	}
	switch other, returning := view.ReturningHub(node.Group); {
	case returning && !impatient && !node.GoesDown():
		return &slimcppb.StopAnswer{WaitsFor: "node " + other.ID + " to step back"}
	case !view.HasWayAround(node.Group):
		return &slimcppb.StopAnswer{WhyNot: "there is no other way for the messages that pass it"}
	case node.Aside.State != fsm.Stopping || !justStepped:
		return nil
	}
	if waiting := view.Unconfirmed(node); len(waiting) > 0 {
		return &slimcppb.StopAnswer{
			WaitsFor:   fmt.Sprintf("the routes of node %s (neighbours left: %d)", waiting[0].ID, len(waiting)),
			RoutesMove: slices.ContainsFunc(waiting, movesRoutes),
		}
	}
	if pair, found := view.StillJoins(node.Group); found {
		return &slimcppb.StopAnswer{WhyNot: fmt.Sprintf("groups %s and %s have no other way; routes that have one lead around it", pair[0], pair[1])}
	}
	return &slimcppb.StopAnswer{}
}

// movesRoutes reports whether a neighbour that has not confirmed its routes gets on with them. The log has no
// count of those, but it does tell of a node that has ceased to answer, refuses routes, or waits for another.
func movesRoutes(node *fsm.Node) bool {
	return node.Connected() && !node.Silent && len(node.Failures)+len(node.StaleLinks) == 0 && node.Wait == fsm.RouteWait{}
}
