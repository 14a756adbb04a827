package reconciler

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/linkstate"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
)

// target is one node in one session, with what all parts of its driver know of it. It knows none of them.
type target struct {
	l       *leadership
	id      string
	group   string
	session fsm.Session
	logger  hclog.Logger
	created time.Time

	// mu guards the following fields, and those of the driver's parts. The leadership's lock is never taken
	// while it is held.
	mu      sync.Mutex
	stopped error
	// minIndex is the lowest index of a view that the driver may compare with. Such a view has the effect of the
	// driver's own proposals, and the changes that the driver was marked for. A mark that is used up with an
	// older view is lost.
	minIndex uint64
	stage    stage
	slot     *slot.Slot
	// roomFor is the work that has last asked for room in the budget of memory.
	roomFor slot.Work
	// listHasRoom says that the latest request for room was for a list, and was granted.
	listHasRoom bool

	mirror     *mirror.Mirror
	linkStates linkstate.Table
	reads      resync.Schedule
	// endedAt is when a connection of the node last ended.
	endedAt time.Time
	// driftedAt is when a list last lacked routes that the node had acknowledged.
	driftedAt time.Time
	pinCheck  pinCheck
	// recalledPins has the sorted hashes of the routes that were pinned when the driver began. It is nil unless the
	// node's sidecar has reported them.
	recalledPins *slimcppb.RecalledPins

	// sweeping says that the node was at rest at the last sweep, and that no event has concerned it since. So
	// the sweep has found whatever is repaired now.
	sweeping bool
	// comparedAt is the index of the view in which all routes were found right. It is 0 if they were not, or if
	// the node has been sent a command since.
	comparedAt uint64
	// heldSums has the sums of the mirror's routes that were needed since the last request, by link id. Only
	// the answer to a request adds a route to the mirror or removes one, and no routes are compared meanwhile.
	heldSums map[string]uint64
}

// stage says what became of the first command of a driver's stream (protocol C3). It changes once.
type stage uint8

const (
	stageWaiting   stage = iota // The stream cannot be called yet, and the driver has sent nothing.
	stageBegun                  // The driver took the first command over.
	stageContinued              // The stream answered it in an earlier session.
)

// after sets one of the driver's timers.
func (d *target) after(kind timerKind, delay time.Duration) {
	d.l.timers.AddAfter(timerKey(kind, d.id), delay)
}

// queue has the driver look at some work after a delay.
func (d *target) queue(work slot.Work, delay time.Duration) {
	if work&slot.Links != 0 {
		d.l.links.AddAfter(d.id, delay)
	}
	if work&slot.Routes != 0 {
		d.l.routes.AddAfter(d.id, delay)
	}
}

// ask returns the outcome that sends a request which may change what the node holds. Its handler may change the
// mirror, on which the plan of the node's group rests.
func (d *target) ask(request slot.Request) slot.Next {
	d.comparedAt = 0
	request.Handle = d.changingMirror(request.Handle)
	return slot.Ask(request)
}

func (d *target) changingMirror(handle slot.Handler) slot.Handler {
	return func(answers []southbound.Answer) slot.Next {
		defer d.mirrorChanged(false)
		return handle(answers)
	}
}

// commandRequest returns the request that sends one command. Its handler gets the node's acknowledgement.
func commandRequest(command *controllerpb.ConfigurationCommand, handle func(*controllerpb.ConfigurationCommandAck) slot.Next) slot.Request {
	return slot.Request{
		Calls:  []southbound.Call{{Command: command}},
		Handle: func(answers []southbound.Answer) slot.Next { return handle(answers[0].Ack) },
	}
}

// send hands one call to the node's stream. Only the slot calls it.
func (d *target) send(call southbound.Call, done func(southbound.Answer)) {
	d.heldSums = nil
	call.NodeID = d.id
	call.Session = d.session.Name
	call.Term = d.l.term
	if call.PeerSeed != 0 {
		done = d.passingPeerSums(done)
	}
	d.l.Nodes.Call(call, d.traced(call, done))
}

// passingPeerSums also gives a list to the watcher of siblings, which must not be called with a driver's lock held.
func (d *target) passingPeerSums(done func(southbound.Answer)) func(southbound.Answer) {
	return func(answer southbound.Answer) {
		done(answer)
		d.l.siblings.Listed(d.id, answer.PeerSums)
	}
}

// recorded takes the outcome of a proposal that has had the slot.
func (d *target) recorded(result fsm.Result, err error) {
	if err != nil {
		d.l.counters.records.WithLabelValues(resultError).Inc()
		return
	}
	d.l.counters.records.WithLabelValues(resultDone).Inc()
	d.minIndex = max(d.minIndex, result.Index)
}
