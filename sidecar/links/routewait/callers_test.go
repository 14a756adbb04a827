package routewait_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/routewait"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
)

// deletion tells the stage that a withdrawn name's route is to go.
func (r *rig) deletion(text string, wantKept bool) {
	r.t.Helper()
	if kept := r.KeepsRoute(name(text)); kept != wantKept {
		r.t.Errorf("the route of %s is kept: %v, want %v", text, kept, wantKept)
	}
}

func memberState(member string, id uint64) linkwire.Message {
	return linkwire.Message{Kind: linkwire.MemberState, InChannel: true, From: name(member), To: name("room"), Session: 1, ID: id}
}

func TestARouteIsKeptOnceIfItsNameHasCalledWithinASecond(t *testing.T) {
	withStage(t, func(r *rig) {
		r.passes(r.in, request("early", 1), request("late", 1), memberState("member", 1))
		r.passes(r.in, request("client", 1).Reply(linkwire.DiscoveryReply))
		<-time.After(600 * time.Millisecond)
		r.passes(r.in, request("later", 1))
		<-time.After(399 * time.Millisecond)
		r.deletion("early", true)
		r.deletion("early", false)
		r.deletion("member", true)
		r.deletion("server", false)
		<-time.After(time.Millisecond)
		r.passes(r.in, request("begins a generation", 1))
		r.deletion("late", false)
		r.deletion("later", true)
		r.deletion("later", false)
	})
}

func TestANameIsNewFromTheDeletionOfItsRoute(t *testing.T) {
	withStage(t, func(r *rig) {
		r.deletion("silent", false)
		r.waits(r.in, request("silent", 1), "silent")
		r.deletion("silent", true)
		r.confirm()
		r.waits(r.in, request("silent", 2), "silent")
		r.passes(r.in, request("silent", 3))
	})
}

func TestAnAnswerAboutTheOldRoutesReleasesNoRequest(t *testing.T) {
	withStage(t, func(r *rig) {
		r.ObserveRoutes(routes("job"))
		old := r.queries()[0].GetId()
		r.deletion("job", false)
		r.in.Send(request("job", 1))
		r.HandleAnswers(&slimcppb.RouteAnswers{Confirmed: []uint64{old}})
		r.in.Expect()
		r.confirm()
		r.in.Expect(request("job", 1))
	})
}

func TestAnOlderCommandsTimerLeavesANameNew(t *testing.T) {
	withStage(t, func(r *rig) {
		r.ObserveRoutes(routes(slices.Repeat([]string{"job"}, 128)...))
		r.waits(r.in, request("job", 1), "job")
		<-time.After(2900 * time.Millisecond)
		r.deletion("job", false)
		<-time.After(200 * time.Millisecond)
		r.waits(r.in, request("job", 2), "job")
	})
}

func TestNoRouteIsKeptWithoutAPromise(t *testing.T) {
	withStage(t, func(r *rig) {
		r.passes(r.in, request("job", 1))
		r.Drain(r.t.Context())
		r.deletion("job", false)
	})
}

func TestCallersAreNotRememberedWithoutBound(t *testing.T) {
	withStage(t, func(r *rig) {
		for i := range 1<<14 + 1 {
			r.in.Send(request(fmt.Sprint("job-", i), 1))
		}
		r.deletion(fmt.Sprint("job-", 1<<14), false)
		r.deletion(fmt.Sprint("job-", 1<<14-1), true)
	})
}

func TestAMemberThatRestoresItsChannelWaitsForItsRoutes(t *testing.T) {
	withStage(t, func(r *rig) {
		r.waits(r.in, memberState("new", 1), "new")
		r.passes(r.out, memberState("new", 1))
		r.passes(r.in, memberState("old", 1))
		r.wantCounts(routewait.Counts{Delayed: 1})
	})
}

func TestTheStateOfAMemberAtTheHubLeavesOverEachLink(t *testing.T) {
	withStage(t, func(r *rig) {
		_, second := linkwire.Open(r.t, r.Wrap)
		r.ObserveRoutes(routes("own"))
		state := memberState("own", 1)
		r.out.Send(state)
		r.waits(second, state, "own")
		r.out.Expect(state)
	})
}

func TestARequestWaitsForEachKeptRouteOfItsService(t *testing.T) {
	withStage(t, func(r *rig) {
		var queries []uint64
		for instance := range byte(2) {
			ended := fsm.Name{C0: "org", C1: "ns", C2: "server", ID: [16]byte{instance + 1}}
			r.passes(r.in, linkwire.Message{Kind: linkwire.DiscoveryRequest, From: ended.Wire(), To: name("other")})
			r.KeepsRoute(ended.Wire())
			queries = append(queries, r.queries()[0].GetId())
		}
		r.HandleAnswers(&slimcppb.RouteAnswers{Confirmed: queries[1:]})
		call := request("old", 1)
		call.To.Name.NameId = nil
		r.in.Send(call)
		r.in.Expect()
		r.HandleAnswers(&slimcppb.RouteAnswers{Confirmed: queries[:1]})
		r.in.Expect(call)
	})
}
