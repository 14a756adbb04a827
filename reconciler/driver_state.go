package reconciler

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/linkstate"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/pins"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
)

// driverState is the state that all parts of a driver share, for one node in one session. It refers to
// none of these parts.
type driverState struct {
	l         *leadership
	id        string
	group     string
	session   fsm.Session
	logger    hclog.Logger
	createdAt time.Time

	// mu guards the following fields, and those of the driver's parts. The leadership's lock is never taken
	// while it is held.
	mu        sync.Mutex
	stopCause error
	// minIndex is the lowest log index of a view that the driver may compare the mirror with. Such a
	// view includes the driver's own proposals, and the changes that made its names dirty. A dirty name
	// that is compared with an older view would miss its change.
	minIndex            uint64
	initialCommandStage commandStage
	slot                *slot.Slot
	// quotaRequestedFor is the kind of pass, over links or routes, that last requested memory quota for
	// a full state.
	quotaRequestedFor slot.Work
	// listHasQuota is true if the driver's latest request for memory quota was granted, and was for a
	// list rather than a full state.
	listHasQuota bool

	mirror       *mirror.Mirror
	linkStates   linkstate.Table
	readSchedule resync.Schedule
	// linkEndedAt is when a connection of the node last ended.
	linkEndedAt time.Time
	// routesFoundMissingAt is when the node's route list last lacked routes that the node had acknowledged.
	routesFoundMissingAt time.Time
	pinSession           pins.Session

	// idleSinceSweep is true if the node was idle at the last sweep, and no event has concerned it since. Any
	// repair now counts as found by the sweep.
	idleSinceSweep bool
	// routesVerifiedIndex is the log index of the view in which all of the node's routes were found to
	// be as desired. It is 0 if they were not, or if the node has been sent a command since.
	routesVerifiedIndex uint64
	// routeChecksumByLink caches, by link id, the sum of the hashes of the mirror's routes. Sending a
	// request clears it. That is enough, since only an answer adds routes to the mirror or removes
	// them, and no routes are compared while a request is in flight.
	routeChecksumByLink map[string]uint64
}

// commandStage is what became of the first command on the node's stream, which the replica sends at
// registration (protocol C3). A driver's stage changes once.
type commandStage uint8

const (
	stageWaiting   commandStage = iota // The node's stream accepts no calls yet, and the driver has sent nothing.
	stageBegun                         // The driver handles the answer to the stream's first command.
	stageContinued                     // The node answered the stream's first command in an earlier session.
)

// setTimer sets one of the driver's timers.
func (d *driverState) setTimer(kind timerKind, delay time.Duration) {
	d.l.timers.AddAfter(timerKey(kind, d.id), delay)
}

// requeue schedules a pass over links or routes after a delay.
func (d *driverState) requeue(work slot.Work, delay time.Duration) {
	if work&slot.Links != 0 {
		d.l.linkQueue.AddAfter(d.id, delay)
	}
	if work&slot.Routes != 0 {
		d.l.routeQueue.AddAfter(d.id, delay)
	}
}

// sendRequest returns the action that sends a request which may change the node's links or routes. The
// request's handlers may change the mirror, so onMirrorChanged is called after them.
func (d *driverState) sendRequest(request slot.Request) slot.Next {
	d.routesVerifiedIndex = 0
	then := request.Then
	request.Then = func() slot.Next {
		defer d.onMirrorChanged(false)
		return then()
	}
	return slot.Send(request)
}

// commandRequest returns the request that sends one command. Its handler gets the node's acknowledgement.
func commandRequest(command *controllerpb.ConfigurationCommand, handle func(*controllerpb.ConfigurationCommandAck) slot.Next) slot.Request {
	return slot.OneCall(southbound.Call{Command: command}, func(answer southbound.Answer) slot.Next { return handle(answer.Ack) })
}

// send hands one call to the node's stream. Only the slot calls it.
func (d *driverState) send(call southbound.Call, done func(southbound.Answer)) {
	d.routeChecksumByLink = nil
	call.NodeID = d.id
	call.Session = d.session.Name
	call.Term = d.l.term
	if call.PeerSeed != 0 {
		done = d.notifyingSiblingWatcher(done)
	}
	d.l.Nodes.Call(call, d.withTracing(call, done))
}

// notifyingSiblingWatcher wraps done so that the checksums of the routes between peers, which come with
// a route list, also go to siblings.Watcher. That watcher must not be called with a driver's lock held.
func (d *driverState) notifyingSiblingWatcher(done func(southbound.Answer)) func(southbound.Answer) {
	return func(answer southbound.Answer) {
		done(answer)
		d.l.siblings.OnRoutesListed(d.id, answer.PeerSums, answer.Routes)
	}
}

// onProposalResult counts the result of one of the driver's proposals in the metrics. After a success
// it raises minIndex, so that later passes see the proposal's effect.
func (d *driverState) onProposalResult(result fsm.Result, err error) {
	if err != nil {
		d.l.counters.proposals.WithLabelValues(resultError).Inc()
		return
	}
	d.l.counters.proposals.WithLabelValues(resultDone).Inc()
	d.minIndex = max(d.minIndex, result.Index)
}
