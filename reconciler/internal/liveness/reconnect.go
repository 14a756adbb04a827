package liveness

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// reconnectTime is how long a node without a sidecar keeps the links that it has accepted and that
	// still work (protocol D10). By default a node waits 2 s before each attempt to reconnect, and the
	// first attempt may fail.
	reconnectTime = 5 * time.Second
	// reconnectPollInterval is the time between two polls of its siblings, and of the other ends of those links.
	reconnectPollInterval = 500 * time.Millisecond
)

// neighbourPoll has the progress and the result of polling the nodes that have dialled an absent node.
type neighbourPoll struct {
	polledAt  time.Time
	pollCount int // picks the next link, round robin
	// linkIsGone is true if a neighbour no longer lists its link.
	linkIsGone bool
}

// mayBeReconnecting reports whether an absent node without a sidecar seems to run, and may only be waiting
// for its next attempt to reconnect. If so, it schedules Check for the end of reconnectTime.
func (t *Tracker) mayBeReconnecting(node *fsm.Node, away absence, links linkReport) bool {
	// The node of an unreachable replica has had replica_grace to reconnect already.
	streamEnded := !node.HasSidecar() && node.LastSession.Reason != slimcppb.LossReason_LOSS_REASON_UNREACHABLE
	seenToEnd := away.sidecarReportedEnd || away.siblingPoll.report.hasNoConnectionToNode || away.neighbourPoll.linkIsGone
	if !streamEnded || seenToEnd || len(links.acceptedAndUp) == 0 {
		return false
	}
	return !t.isDueElseRequeue(node.ID, away.since.Add(reconnectTime))
}

// pollNeighbour reads the connections of the source of one of these links, round robin. A source reports a
// lost link late if it has many routes over that link, and never if it has none.
//
// The first poll comes after half the failover grace. By then the source has seen the connections of a
// killed node end, and the answer can still arrive within the grace.
func (t *Tracker) pollNeighbour(view *fsm.View, node *fsm.Node, away absence, links []*fsm.Link) {
	next := away.since.Add(gracesOf(view).failover / 2)
	if away.neighbourPoll.pollCount > 0 {
		next = away.neighbourPoll.polledAt.Add(reconnectPollInterval)
	}
	if !t.isDueElseRequeue(node.ID, next) {
		return
	}
	t.updateAbsence(node, func(a *absence) {
		a.neighbourPoll.polledAt, a.neighbourPoll.pollCount = time.Now(), a.neighbourPoll.pollCount+1
	})
	t.CheckAfter(node.ID, reconnectPollInterval)
	link := links[away.neighbourPoll.pollCount%len(links)]
	source, ok := t.Evidence.LookUpLister(link.SourceNode)
	if !ok {
		return
	}
	source.ListConnections(func(connections []*controllerpb.ConnectionEntry, err error) {
		isLink := func(entry *controllerpb.ConnectionEntry) bool { return entry.GetLinkId() == link.ID }
		if err == nil && !slices.ContainsFunc(connections, isLink) {
			t.updateAbsence(node, func(a *absence) { a.neighbourPoll.linkIsGone = true })
			t.CheckAfter(node.ID, 0)
		}
	})
}
