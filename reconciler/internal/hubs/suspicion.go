package hubs

import (
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

const (
	// ProbeTimeout bounds the wait for a sidecar's answer. It is above the time that a sidecar takes at most.
	ProbeTimeout = 12 * time.Second
	// maxWitnesses bounds the questions of one round, and maxControls those to one neighbour.
	maxWitnesses, maxControls = 5, 2
	// objectionTime is how long the other witnesses have to reach a hub, if one fails at once.
	objectionTime = 1500 * time.Millisecond
)

// witness is a neighbour that dials a suspect, and whose group dials another hub too.
type witness struct {
	node  *fsm.Node
	probe *slimcppb.LinkProbe
}

// inquire asks the neighbours of a hub, and calls unreachable if that is what they find.
func (w *Watcher) inquire(view *fsm.View, group string, round int, unreachable func()) {
	witnesses := witnessesOf(view, group, round)
	inquiry := newInquiry(len(witnesses), unreachable)
	for _, asked := range witnesses {
		w.Probe(asked.node, asked.probe, inquiry.take)
	}
}

// witnessesOf returns other witnesses in each round, since some may be too old to answer. A neighbour
// counts once for each of its controls, since one of those may have died with the suspect.
func witnessesOf(view *fsm.View, suspect string, round int) (asked []witness) {
	var all []witness
	for _, link := range dialsTo(view, suspect) {
		source, ok := view.Node(link.SourceNode)
		canBeAsked := ok && source.Connected() && source.HasSidecar()
		if !canBeAsked || link.Status != fsm.LinkApplied {
			continue
		}
		for _, control := range controlsOf(view, link, round) {
			all = append(all, witness{source, &slimcppb.LinkProbe{Endpoint: push.EndpointURL(link), Control: push.EndpointURL(control)}})
		}
	}
	return inTurn(all, maxWitnesses, round)
}

// inTurn returns so many items at most. Each round goes on where the one before has ended.
func inTurn[T any](items []T, limit, round int) (taken []T) {
	for i := range min(len(items), limit) {
		taken = append(taken, items[(round*limit+i)%len(items)])
	}
	return taken
}

// controlsOf returns some other links that the source's group has dialled, and that should work. In a pair of
// pods the link with the other hub may be at the source's sibling (protocol B6).
func controlsOf(view *fsm.View, link *fsm.Link, round int) []*fsm.Link {
	var controls []*fsm.Link
	for peer := range view.LinkedGroups(link.SourceGroup) {
		other, _ := view.LinkBetween(link.SourceGroup, peer)
		dialled, ok := view.Node(other.DestNode)
		isAnotherDial := other.ID != link.ID && other.SourceGroup == link.SourceGroup
		shouldWork := ok && other.Status == fsm.LinkApplied && !dialled.GoesDown()
		if isAnotherDial && shouldWork {
			controls = append(controls, other)
		}
	}
	return inTurn(controls, maxControls, round)
}

// inquiry gathers the answers of one round. A hub is unreachable if one witness fails, and none reaches it.
type inquiry struct {
	unreachable func()

	mu      sync.Mutex
	waiting int
	failed  bool
	// objections says that the time for objections is still running.
	objections bool
	decided    bool
}

// newInquiry calls unreachable once at most. It does not wait for every witness, since one may have lost power too.
func newInquiry(witnesses int, unreachable func()) *inquiry {
	q := &inquiry{unreachable: unreachable, waiting: witnesses, objections: true}
	time.AfterFunc(objectionTime, func() { q.update(false, func() { q.objections = false }) })
	return q
}

func (q *inquiry) take(result *slimcppb.LinkProbeResult) {
	q.update(result.GetReached(), func() { q.waiting, q.failed = q.waiting-1, q.failed || result.GetFailed() })
}

func (q *inquiry) update(reached bool, change func()) {
	q.mu.Lock()
	change()
	failureStands := q.failed && !q.objections
	due := !q.decided && (reached || q.waiting == 0 || failureStands)
	unreachable := q.failed && !reached
	q.decided = q.decided || due
	q.mu.Unlock()
	if due && unreachable {
		q.unreachable()
	}
}
