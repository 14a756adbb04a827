package routewait_test

import (
	"slices"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/sidecar/links/routewait"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
)

func data(sender string, id uint64) linkwire.Message {
	return linkwire.Message{Kind: linkwire.Data, From: name(sender), To: name("server"), Session: 1, ID: id}
}

func TestEachFirstMessageThatNeedsAReplyWaits(t *testing.T) {
	for _, kind := range []uint64{linkwire.Data, linkwire.LeaveRequest, linkwire.GroupUpdate, linkwire.GroupClose, linkwire.RejoinRequest} {
		withStage(t, func(r *rig) {
			first := data("new", 7)
			first.Kind = kind
			r.passes(r.in, first.Reply(kind))
			r.waits(r.in, first, "new")
			r.passes(r.out, first)
			r.passes(r.in, data("new", 8))
			r.wantCounts(routewait.Counts{Delayed: 1})
		})
	}
}

func TestAHeartbeatOrAnAcknowledgementNeitherWaitsNorSparesTheNextMessageItsWait(t *testing.T) {
	withStage(t, func(r *rig) {
		for _, kind := range []uint64{linkwire.Heartbeat, linkwire.DataAck} {
			r.passes(r.in, linkwire.Message{Kind: kind, From: name("new"), To: name("server"), Session: 1})
		}
		r.waits(r.in, data("new", 1), "new")
	})
}

func TestARestoredSessionKeepsItsOrder(t *testing.T) {
	withStage(t, func(r *rig) {
		sent := []linkwire.Message{memberState("new", 99), data("new", 1), data("new", 2), data("new", 3)}
		r.in.Send(sent...)
		r.passes(r.in, data("old", 1))
		r.confirm()
		r.in.Send(data("new", 4)) // The released messages may not be written yet.
		r.in.Expect(append(sent, data("new", 4))...)
	})
}

func TestAMessageThatCannotWaitTakesTheEarlierOnesAlong(t *testing.T) {
	for _, size := range []int{15 << 10, 20 << 10} {
		withStage(t, func(r *rig) {
			sent := []linkwire.Message{data("new", 0)}
			for id := range uint64(20) {
				next := data("new", 1+id)
				next.Bytes = size
				sent = append(sent, next)
			}
			r.passes(r.in, sent...)
			<-time.After(time.Second)
			r.passes(r.in, data("new", 21))
			r.wantCounts(routewait.Counts{Delayed: 1, Expired: 1, Skipped: 1})
		})
	}
}

func TestARetryEndsTheWaitOfARestoredSession(t *testing.T) {
	withStage(t, func(r *rig) {
		r.in.Send(data("new", 1), data("new", 2), data("new", 1))
		r.in.Expect(data("new", 1), data("new", 2))
		r.passes(r.out, data("new", 1))
	})
}

func TestARestoredSessionWaitsForFiveSecondsAtMostAndOnce(t *testing.T) {
	withStage(t, func(r *rig) {
		r.waitsFor(r.in, data("new", 1), 5*time.Second)
		r.passes(r.in, data("new", 2))
	})
}

func TestARestoredSessionWaitsWhileOnlyThisNodeHasItsRoute(t *testing.T) {
	for _, routesInCommand := range []int{1, 128} {
		withStage(t, func(r *rig) {
			lacksNames := true
			r.Reset(changingNode{lacksNames: &lacksNames})
			r.ObserveRoutes(routes(slices.Repeat([]string{"job"}, routesInCommand)...))
			lacksNames = false
			r.waits(r.in, data("job", 1), "job")
		})
	}
}

// changingNode lacks all names, or none.
type changingNode struct {
	node
	lacksNames *bool
}

func (n changingNode) LacksName(fsm.Name) bool { return *n.lacksNames }

func TestASessionWaitsEachTimeThatItIsRestored(t *testing.T) {
	withStage(t, func(r *rig) {
		r.passes(r.in, data("job", 0))
		for id := range uint64(3) {
			r.deletion("job", false)
			<-time.After(3 * time.Second / 2)
			r.waits(r.in, data("job", 1+id), "job")
		}
		r.deletion("job", false)
		<-time.After(time.Second)
		r.in.Send(data("job", 4))
		<-time.After(4 * time.Second) // The record of an earlier wait expires meanwhile.
		r.in.Send(data("job", 5))
		r.confirm()
		r.in.Expect(data("job", 4), data("job", 5))
	})
}

func TestRunningSessionsAndPingsDoNotWait(t *testing.T) {
	withStage(t, func(r *rig) {
		r.ObserveRoutes(routes("moved"))
		r.ObserveRoutes(routes(slices.Repeat([]string{"moved with many"}, 128)...))
		r.passes(r.in, data("moved", 1), data("moved with many", 1))

		r.passes(r.in, data("ended", 1))
		r.deletion("ended", false)
		r.passes(r.in, data("ended", 2)) // A slow line brings its last messages after its withdrawal.

		r.ObserveRoutes(routes("new server"))
		r.passes(r.in, linkwire.Message{Kind: linkwire.DiscoveryReply, From: name("new server"), To: name("client")}, data("new server", 1))

		ping := data("new ping", 1)
		ping.Session = 0
		r.passes(r.in, ping)
		r.wantCounts(routewait.Counts{})
	})
}

func TestASenderThatNeverFallsSilentDoesNotWait(t *testing.T) {
	withStage(t, func(r *rig) {
		r.passes(r.in, data("busy", 0))
		r.deletion("busy", false)
		for id := range uint64(5) {
			<-time.After(60 * time.Millisecond)
			r.passes(r.in, data("busy", 1+id))
		}
	})
}

func TestAServerThatWasRoutedWithManyOthersDoesNotWaitOnceItIsReached(t *testing.T) {
	withStage(t, func(r *rig) {
		r.ObserveRoutes(routes(slices.Repeat([]string{"new server"}, 128)...))
		r.passes(r.in, linkwire.Message{Kind: linkwire.DiscoveryReply, From: name("new server"), To: name("client")}, data("new server", 1))
	})
}

func TestARestoredSessionDoesNotWaitWithoutAReplica(t *testing.T) {
	withStage(t, func(r *rig) {
		r.detach()
		<-time.After(time.Minute)
		r.passes(r.in, data("new", 1))
	})
}

func TestARestoredSessionWaitsThoughItsRouteIsSetAgain(t *testing.T) {
	withStage(t, func(r *rig) {
		r.deletion("job", false)
		r.ObserveRoutes(routes(slices.Repeat([]string{"job"}, 128)...))
		r.waits(r.in, data("job", 1), "job")
	})
}

func TestARetryEndsTheSecondWaitOfARestoredSession(t *testing.T) {
	withStage(t, func(r *rig) {
		r.deletion("job", false)
		r.waits(r.in, data("job", 1), "job")
		<-time.After(time.Second)
		r.deletion("job", false)
		r.in.Send(data("job", 2))
		<-time.After(9 * time.Second / 2) // The record of the first wait expires meanwhile.
		r.in.Expect()
		r.passes(r.in, data("job", 2))
	})
}
