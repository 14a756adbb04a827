package hubs

import (
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

const (
	// ProbeTimeout bounds the wait for a sidecar's answer to a probe. It is longer than a sidecar's own
	// limit for the probe.
	ProbeTimeout = 12 * time.Second
	// maxIndirectProbes bounds the probes of a suspected hub in one round. maxComparisonHubs bounds the
	// probes through one neighbour, each of which compares the suspect with another hub.
	maxIndirectProbes, maxComparisonHubs = 5, 2
	// probeGrace is how long the other probes of a round have to reach a hub, if one probe fails at once.
	probeGrace = 1500 * time.Millisecond
)

// indirectProbe is a probe of a suspected hub through a neighbour that dials it, and whose group dials
// another hub too.
type indirectProbe struct {
	node  *fsm.Node
	probe *slimcppb.LinkProbe
}

// probeIndirectly runs one round of probes through a hub's neighbours, and calls unreachable if they
// cannot reach the hub.
func (w *Watcher) probeIndirectly(view *fsm.View, group string, round int, unreachable func()) {
	probes := selectProbes(view, group, round)
	results := newProbeRound(len(probes), unreachable)
	for _, selected := range probes {
		w.Probe(selected.node, selected.probe, results.record)
	}
}

// selectProbes returns the probes of a suspected hub for one round. It picks other neighbours in each
// round, since some sidecars may not answer. A neighbour may probe once for each other hub
// that it compares with, since such a hub may have died together with the suspect.
func selectProbes(view *fsm.View, suspect string, round int) (selected []indirectProbe) {
	var all []indirectProbe
	for _, link := range inboundLinks(view, suspect) {
		source, ok := view.Node(link.SourceNode)
		canBeAsked := ok && source.Connected() && source.HasSidecar()
		if !canBeAsked || link.Status != fsm.LinkApplied {
			continue
		}
		for _, control := range linksToOtherHubs(view, link, round) {
			all = append(all, indirectProbe{source, &slimcppb.LinkProbe{Endpoint: push.EndpointURL(link), Control: push.EndpointURL(control)}})
		}
	}
	return roundRobin(all, maxIndirectProbes, round)
}

// roundRobin returns at most limit items. Each round continues where the previous one has ended.
func roundRobin[T any](items []T, limit, round int) (taken []T) {
	for i := range min(len(items), limit) {
		taken = append(taken, items[(round*limit+i)%len(items)])
	}
	return taken
}

// linksToOtherHubs returns some other links that the group of a link's source has dialled, and that
// should work. A probe tests them too, to rule out a fault at the prober. It searches the whole group,
// since the link with the other hub may be at the source's sibling (protocol B6).
func linksToOtherHubs(view *fsm.View, link *fsm.Link, round int) []*fsm.Link {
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
	return roundRobin(controls, maxComparisonHubs, round)
}

// probeRound gathers the results of one round in which neighbours probe a hub. The hub is unreachable
// if one probe fails, and none reaches it.
type probeRound struct {
	onUnreachable func()

	mu              sync.Mutex
	unansweredCount int
	anyFailed       bool
	// awaitsOtherProbes is true until probeGrace has passed. In that time one failed probe does not
	// decide the round while others are unanswered.
	awaitsOtherProbes bool
	decided           bool
}

// newProbeRound returns a round that calls unreachable once at most. It does not wait for every probe,
// since a neighbour may have lost power too.
func newProbeRound(probes int, unreachable func()) *probeRound {
	q := &probeRound{onUnreachable: unreachable, unansweredCount: probes, awaitsOtherProbes: true}
	time.AfterFunc(probeGrace, func() { q.applyAndDecide(false, func() { q.awaitsOtherProbes = false }) })
	return q
}

func (q *probeRound) record(result *slimcppb.LinkProbeResult) {
	q.applyAndDecide(result.GetReached(), func() { q.unansweredCount, q.anyFailed = q.unansweredCount-1, q.anyFailed || result.GetFailed() })
}

func (q *probeRound) applyAndDecide(reached bool, change func()) {
	q.mu.Lock()
	change()
	failureStands := q.anyFailed && !q.awaitsOtherProbes
	due := !q.decided && (reached || q.unansweredCount == 0 || failureStands)
	unreachable := q.anyFailed && !reached
	q.decided = q.decided || due
	q.mu.Unlock()
	if due && unreachable {
		q.onUnreachable()
	}
}
