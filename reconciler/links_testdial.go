package reconciler

import (
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/dialfailure"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// The dial of a full state has no bound, and a node that waits in it takes no other command. So
// the node is first sent a bounded test dial, and the full state only if the endpoint has just
// answered that (protocol C7).

// testHolds is how long a passed test counts. An endpoint that stops in that time hangs its dialler.
const testHolds = 150 * time.Millisecond

// dialUnbounded makes a link that needs the node's own settings.
func (d *linkDriver) dialUnbounded(view *fsm.View, link *fsm.Link) slot.Next {
	if d.mirror.Assumed { // a full state would repeat routes that the mirror does not know
		d.read(resync.FullState)
		return slot.Idle()
	}
	// Room is asked for only after a test has passed, so that a dead endpoint takes none. A driver that had to
	// wait for it tests again. It names its size each time, since a bulk step may wait in the same place.
	if d.awaitedBytes > 0 && !d.takeRoom(slot.Links, d.awaitedBytes) {
		return slot.Idle()
	}
	d.awaitedBytes = 0
	clock := &d.linkStates.Of(link.ID).Passed
	justPassed := d.passed(link) && clock.Running() && time.Since(clock.Start()) < testHolds
	clock.Stop()
	if justPassed {
		return d.sendFullState(view, link, dialfailure.Refused)
	}
	if push.Enforced(view, link).GetNoTestDials() {
		return d.sendFullState(view, link, dialfailure.Unknown)
	}
	// A link that has stood and never passed a test may go through the node's proxy. One in its
	// last attempt has stood only without the node's settings.
	lastAttempt := link.FullState && link.Exhausted
	excused := !link.ReachedAt.IsZero() && !lastAttempt && !link.Tested && !d.passed(link)
	return d.testDial(view, link, func(ack *controllerpb.ConnectionAck) slot.Next {
		view := d.l.view()
		switch now, ok := view.Link(link.ID); {
		case push.TestFailed(ack) && !excused:
			return d.report(d.dialled([]*fsm.Link{link}, map[string]*controllerpb.ConnectionAck{link.ID: ack}, dialfailure.NoAnswer), nil)
		case !ok || now.SourceRevision != link.SourceRevision || !hasSession(view, link.EndpointNode):
			return d.report(nil, nil)
		case d.closeWait(view, link) > 0:
			d.linkStates.Of(link.ID).Passed.Start()
			return d.report(nil, nil)
		case push.TestFailed(ack):
			return d.sendFullState(view, link, dialfailure.Unknown)
		default:
			return d.sendFullState(view, link, dialfailure.Refused)
		}
	})
}

// testDial has the node try a link's endpoint, with both versions of TLS if need be.
func (d *linkDriver) testDial(view *fsm.View, link *fsm.Link, handle func(*controllerpb.ConnectionAck) slot.Next) slot.Next {
	enforced, began := boundedSettings(view, link), time.Now()
	return d.sendTest(link, push.TestDial(link, enforced), func(ack *controllerpb.ConnectionAck) slot.Next {
		if second := push.SecondTestDial(link, enforced, time.Since(began)); second != nil && push.TestFailed(ack) {
			return d.sendTest(link, second, handle)
		}
		return handle(ack)
	})
}

func (d *linkDriver) sendTest(link *fsm.Link, test *controllerpb.Connection, handle func(*controllerpb.ConnectionAck) slot.Next) slot.Next {
	command := &controllerpb.ConfigurationCommand{ConnectionsToCreate: []*controllerpb.Connection{test}}
	began := time.Now()
	request := commandRequest(command, func(answer *controllerpb.ConfigurationCommandAck) slot.Next {
		ack := connectionAcks(answer)[test.GetLinkId()]
		state := d.linkStates.Of(link.ID)
		state.Tested, state.Slow = true, !push.TestFailed(ack) && push.TestWasSlow(time.Since(began))
		if !push.TestFailed(ack) {
			state.Answered = link.Endpoint
		} else if !d.passed(link) {
			state.Answered = ""
		}
		if ack.GetSuccess() {
			d.mirror.Add(test.GetLinkId()).Outgoing = true // so that it is ended
		}
		return handle(ack)
	})
	request.Room = true // It is for the full state that follows.
	return d.ask(request)
}

// passed reports whether a link's endpoint has answered a test dial of this session.
func (d *linkDriver) passed(link *fsm.Link) bool {
	return d.linkStates.Of(link.ID).Answered == link.Endpoint
}

// untested reports whether a link that stands is to be tested now. One from before the upgrade
// would otherwise be excused from the test when its endpoint has died.
func (d *linkDriver) untested(view *fsm.View, link *fsm.Link) bool {
	tried := d.linkStates.Of(link.ID).Tested
	return link.Status == fsm.LinkApplied && link.NeedsCredentials() && !link.Tested && !tried &&
		view.ActiveSchema() >= fsm.FlowSchema && !push.Enforced(view, link).GetNoTestDials()
}

// newlyTested returns the links that have passed a test of which the state does not know.
func (d *linkDriver) newlyTested(view *fsm.View) (ids []string) {
	if view.ActiveSchema() < fsm.FlowSchema {
		return nil
	}
	for id, state := range d.linkStates {
		if !state.Tested {
			continue
		}
		if link, ok := view.Link(id); ok && link.Live() && link.SourceNode == d.id && !link.Tested && d.passed(link) {
			ids = append(ids, id)
		}
	}
	return ids
}

// silenceReport returns the command that tells the log whether the node is silent, and in which dials it may hang.
func (d *linkDriver) silenceReport(silent bool, unboundedDial string) *slimcppb.Command {
	observed := &slimcppb.Observed{Silent: &silent}
	if silent {
		observed.HungLinks = d.hungLinks(unboundedDial)
	}
	return d.observed(observed)
}

// hungLinks returns the links in whose dial a silent node may hang (protocol C9). If it has
// been silent since before this leadership, that may be any that it has yet to dial.
func (d *linkDriver) hungLinks(unboundedDial string) (ids []string) {
	if unboundedDial != "" {
		return []string{unboundedDial}
	}
	if _, found := d.l.found[d.session.Name]; !found || d.mirror.Listed {
		return nil
	}
	for link := range d.l.view().LinksOf(d.id) {
		if link.NeedsCredentials() && (link.Status == fsm.LinkPending || link.Status == fsm.LinkFailed || !link.Live() && !link.Gone) {
			ids = append(ids, link.ID)
		}
	}
	return ids
}

// dialError is a node's answer to a dial, for people. A node has one word for every failure of TCP or
// TLS, so the caller says what that word means for this dial.
func dialError(link *fsm.Link, ack *controllerpb.ConnectionAck, meaning dialfailure.Kind) string {
	switch {
	case push.TestFailed(ack) && meaning != dialfailure.Unknown:
		return dialfailure.Explain(ack.GetErrorMsg(), meaning)
	case strings.Contains(ack.GetErrorMsg(), "grpc error"): // TCP and TLS have succeeded.
		return dialfailure.Refused.Message(ack.GetErrorMsg())
	}
	return push.DialError(link, ack)
}
