package routewait_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/routewait"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
)

func TestOtherMessagesOvertakeANewClientsRequest(t *testing.T) {
	withStage(t, func(r *rig) {
		first := request("new", 1)
		r.in.Send(first)
		direct, large := invitation(time.Second), request("new", 2)
		direct.Channel, large.Bytes = nil, 16<<10
		r.passes(r.in, request("old", 1), linkwire.Message{Kind: linkwire.Data, From: name("new"), To: name("server")}, direct, large, ack("new", 3))
		if about := r.confirm(); about != "new" {
			r.t.Errorf("the queries are about %q", about)
		}
		r.in.Expect(first)
		r.wantCounts(routewait.Counts{Delayed: 1})
	})
}

func TestANameIsNewFromItsRouteToItsConfirmation(t *testing.T) {
	withStage(t, func(r *rig) {
		r.ObserveRoutes(routes("hasty"))
		r.waits(r.in, request("hasty", 1), "hasty")
		r.ObserveRoutes(routes("own"))
		r.waits(r.out, request("own", 1), "own")
		r.ObserveRoutes(routes("patient"))
		r.confirm()
		r.passes(r.in, request("patient", 1), request("hasty", 2))
	})
}

func TestFullStatesAndPinsMakeNoNameNew(t *testing.T) {
	withStage(t, func(r *rig) {
		fullState := routes("old")
		fullState.Reconcile = true
		r.ObserveRoutes(fullState)
		r.ObserveRoutes(routes("old" + fsm.PinSuffix))
		r.passes(r.in, request("old", 1))
	})
}

func TestATemporaryRouteOpensNoQuery(t *testing.T) {
	withStage(t, func(r *rig) {
		command := routes("old", "new")
		temporary := fsm.Name{C0: "org", C1: "ns", C2: "old", ID: fsm.TemporaryID}
		command.RoutesToSet[0].Name = temporary.Wire()
		r.ObserveRoutes(command)
		if about := r.confirm(); about != "new" {
			r.t.Errorf("the queries are about %q", about)
		}
	})
}

func TestAClientWithoutARouteWaitsOnce(t *testing.T) {
	withStage(t, func(r *rig) {
		r.waitsFor(r.in, request("new", 1), 5*time.Second)
		r.wantCounts(routewait.Counts{Delayed: 1, Expired: 1})
		r.passes(r.in, request("new", 2))
		r.ObserveRoutes(routes("new")) // It gets a route after all, and ends. It returns with the same id.
		r.confirm()
		r.waits(r.in, request("new", 3), "new")
	})
}

func TestAnUnknownClientWaitsOnItsWayOutUnlessItMayBeAPeers(t *testing.T) {
	withStage(t, func(r *rig) {
		r.waits(r.out, request("new-1", 1), "new-1")
		r.Reset(node{peers: true})
		r.passes(r.out, request("new-2", 1))
		r.waits(r.in, request("new-3", 1), "new-3")
	})
}

func TestARetryEndsTheWaitAndOneOfTheTwoArrives(t *testing.T) {
	withStage(t, func(r *rig) {
		m := request("new", 1)
		r.in.Send(m, m)
		r.in.Expect(m)
		r.passes(r.in, m)
		r.confirm()
		r.in.Expect()
		r.wantCounts(routewait.Counts{Delayed: 1, Expired: 1})
	})
}

func TestOnlyTheFirstReplyToADelayedRequestArrives(t *testing.T) {
	for about, c := range map[string]struct {
		request linkwire.Message
		reply   uint64
	}{"new": {request("new", 1), linkwire.DiscoveryReply}, "host room": {invitation(time.Second), linkwire.JoinReply}} {
		withStage(t, func(r *rig) {
			fromServer, toServer := linkwire.Open(r.t, r.Wrap)
			reply := c.request.Reply(c.reply)
			r.waits(r.in, c.request, about)
			r.passes(r.in, c.request) // A second retry crosses the reply.
			r.passes(toServer, c.request, c.request)
			r.passes(fromServer, reply, reply, reply)
			r.out.Send(reply, reply, reply)
			r.out.Expect(reply)
			r.passes(r.out, reply) // The client still retries, so the first one was lost.
		})
	}
}

func TestAClientWhoseFirstReplyMayBeLostGetsALaterOne(t *testing.T) {
	withStage(t, func(r *rig) {
		m := request("new", 1)
		r.in.Send(m)
		r.HandleAnswers(&slimcppb.RouteAnswers{GivenUp: []uint64{r.queries()[0].GetId()}})
		r.in.Expect(m)
		reply := m.Reply(linkwire.DiscoveryReply)
		r.passes(r.out, reply)
		r.out.Send(reply)
		r.out.Expect()
		r.passes(r.out, reply)
	})
}

func TestAnInvitationWaitsForTheModeratorAndThenForTheMember(t *testing.T) {
	withStage(t, func(r *rig) {
		fromGuest, _ := linkwire.Open(r.t, r.Wrap)
		r.waits(r.in, invitation(time.Second), "host room")
		r.passes(fromGuest, ack("earlier-guest", 2))
		r.waits(fromGuest, ack("guest", 3), "guest room")
		r.passes(r.out, ack("guest", 3))
		fromGuest.Send(ack("guest", 3)) // A retry of the welcome has crossed the acknowledgement.
		r.passes(fromGuest, ack("guest", 4))
	})
}

func TestAnInvitationWaitsThreeQuartersOfItsIntervalAtMost(t *testing.T) {
	for interval, limit := range map[time.Duration]time.Duration{0: 750 * time.Millisecond, 4 * time.Second: 3 * time.Second, time.Minute: 5 * time.Second} {
		withStage(t, func(r *rig) {
			r.waitsFor(r.in, invitation(interval), limit)
			r.waitsFor(r.out, ack("guest", 2), limit)
		})
	}
}

func TestAnUnansweredInvitationIsForgotten(t *testing.T) {
	withStage(t, func(r *rig) {
		r.waits(r.in, invitation(time.Second), "host room")
		<-time.After(16 * time.Second)
		r.passes(r.out, ack("guest", 2))
	})
}

func TestEachLinkKeepsAQuarterMegabyteAtMost(t *testing.T) {
	withStage(t, func(r *rig) {
		other, _ := linkwire.Open(r.t, r.Wrap)
		var rounds []int
		for round := range 3 {
			r.ObserveRoutes(routes("client"))
			for id := range uint64(400) {
				m := request("client", id)
				if m.Bytes = 1000; id%2 == 0 {
					m = invitation(time.Minute)
					m.Session = id
				}
				r.in.Send(m)
			}
			other.Send(request(fmt.Sprint("new-other-", round), 1))
			other.Expect()
			passed := len(r.in.Take())
			r.confirm()
			kept := r.in.Take()
			if passed == 0 || passed+len(kept) != 400 || len(kept) < 150 || len(slices.Concat(kept...)) > 256<<10 || len(other.Take()) != 1 {
				r.t.Fatalf("%d messages have passed, and %d have waited", passed, len(kept))
			}
			rounds = append(rounds, passed)
			<-time.After(time.Minute)
		}
		if rounds[2] != rounds[0] || r.Counts().Skipped != uint64(3*rounds[0]) {
			r.t.Errorf("the room has not come back: %v have passed, and the counts are %+v", rounds, r.Counts())
		}
	})
}

func TestOpenQueriesAreBounded(t *testing.T) {
	withStage(t, func(r *rig) {
		for i := range 1500 {
			r.ObserveRoutes(routes(fmt.Sprint(i)))
		}
		early := len(r.queries())
		for link := range 6 {
			in, _ := linkwire.Open(r.t, r.Wrap)
			for i := range 200 {
				in.Send(request(fmt.Sprint("new-", link, "-", i), 1))
			}
		}
		if awaited := len(r.queries()); early != 1024 || awaited != 1024 {
			r.t.Errorf("%d queries are about routes, and %d about messages", early, awaited)
		}
	})
}

func TestOnlyAnUnansweredQueryIsRepeated(t *testing.T) {
	withStage(t, func(r *rig) {
		r.ObserveRoutes(routes("client"))
		<-time.After(1200 * time.Millisecond)
		if about := r.confirm(); about != "client client client" {
			r.t.Errorf("the queries are about %q", about)
		}
		if <-time.After(time.Minute); len(r.queries()) > 0 {
			r.t.Error("an answered query is repeated")
		}
	})
}

func TestNothingWaitsWithoutAPromise(t *testing.T) {
	withStage(t, func(r *rig) {
		r.detach()
		r.in.Send(request("new-1", 1)) // The sidecar may be on its way to another replica.
		r.attach()
		r.in.Expect()
		r.confirm()
		r.in.Expect(request("new-1", 1))

		r.detach()
		<-time.After(5 * time.Second)
		r.passes(r.in, request("new-2", 1), invitation(time.Second))

		r.attach()
		r.in.Send(request("new-3", 1))
		r.detach()
		r.Reset(node{}) // The next replica's terms promise nothing.
		r.in.Expect(request("new-3", 1))
		r.passes(r.in, request("new-4", 1))
	})
}

func TestAStoppingHubReleasesWhatWaits(t *testing.T) {
	withStage(t, func(r *rig) {
		r.in.Send(request("new-1", 1))
		began := time.Now()
		if !r.Drain(r.t.Context()) || time.Since(began) != time.Second {
			r.t.Errorf("the drain has taken %v", time.Since(began))
		}
		r.in.Expect(request("new-1", 1))
		r.passes(r.in, request("new-2", 1))
		<-time.After(90 * time.Second) // It has not stopped after all.
		r.queries()
		r.waits(r.in, request("new-3", 1), "new-3")
		r.ObserveRoutes(routes("silent"))
		if began = time.Now(); r.Drain(r.t.Context()) || time.Since(began) > 0 {
			r.t.Error("the drain has waited for nothing")
		}
		r.Reset(node{}) // Only the node has restarted.
		r.queries()
		r.waits(r.in, request("new-4", 1), "new-4")
	})
}

func TestNamesOfALargeCommandAreAskedAboutOnlyWhenTheyCall(t *testing.T) {
	withStage(t, func(r *rig) {
		r.ObserveRoutes(routes(slices.Repeat([]string{"hasty", "patient"}, 64)...))
		r.waits(r.in, request("hasty", 1), "hasty")
		r.passes(r.in, request("hasty", 2))
		<-time.After(3001 * time.Millisecond)
		r.passes(r.in, request("patient", 1))
	})
}

// The first link may have ended without a word.
func TestARetryPassesOverItsOwnLink(t *testing.T) {
	withStage(t, func(r *rig) {
		redialled, _ := linkwire.Open(r.t, r.Wrap)
		r.in.Send(request("new", 1))
		r.passes(redialled, request("new", 1))
		r.in.Expect()
	})
}

func TestQueriesCountTowardsTheBoundOfTheirLink(t *testing.T) {
	withStage(t, func(r *rig) {
		for i := range 500 {
			m := request(fmt.Sprintf("new-%01000d", i), 1)
			r.in.Send(m, m)
			synctest.Wait()
		}
		if open := len(r.queries()); open == 0 || open > 128 {
			r.t.Errorf("%d queries of 2 KB each are open", open)
		}
	})
}

func TestARequestWaitsForTheRoutesOfAClosedChannelWithItsAgentsName(t *testing.T) {
	withStage(t, func(r *rig) {
		toAnyInstance := func(m linkwire.Message) linkwire.Message { m.To.Name.NameId = nil; return m }
		end := linkwire.Message{Kind: linkwire.GroupClose, From: name("host"), To: name("server")}
		r.passes(r.in, end, toAnyInstance(request("old", 1))) // That has closed a session with the agent itself.
		end.InChannel = true
		r.passes(r.in, end, request("old", 2))
		r.passes(r.out, end)
		closed := r.queries()
		if len(closed) != 1 || !closed[0].GetIsClosed() {
			r.t.Fatalf("the queries are %v", closed)
		}
		ofOld, ofNew := toAnyInstance(request("old", 3)), toAnyInstance(request("new", 1))
		r.in.Send(ofOld, ofNew)
		r.in.Expect()
		r.HandleAnswers(&slimcppb.RouteAnswers{Confirmed: []uint64{closed[0].GetId()}})
		r.in.Expect(ofOld)
		r.confirm()
		r.in.Expect(ofNew)
		r.passes(r.in, toAnyInstance(request("old", 4)))
		r.wantCounts(routewait.Counts{Delayed: 2})
	})
}
