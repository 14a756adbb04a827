package liveness

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

const (
	// siblingPollInterval is the time between two polls of the siblings of a node that is cut off.
	siblingPollInterval = 3 * time.Second
	// outliveTime is how long a link must stay up after a node's stream has ended, to show that the
	// node is still alive. The links of a dead node end with its stream or, since their keepalive is
	// shorter, before it.
	outliveTime = 3 * time.Second
)

// EvidenceSources are the functions by which a tracker learns about an absent node from other nodes.
type EvidenceSources struct {
	// WithMirror calls read with a node's mirror, under its driver's lock. It does nothing if the node
	// has no session.
	WithMirror func(nodeID string, read func(*mirror.Mirror))
	// LookUpLister returns a handle to list a node's connections. The result is false if the node has
	// no session.
	LookUpLister func(nodeID string) (Lister, bool)
	// IsHarmfulRoute reports whether a route that a node should not have is worth a new link (protocol N6, N13).
	IsHarmfulRoute func(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks, link *fsm.Link, name desired.Name) bool
}

// Lister is a sibling or a neighbour whose connections can be listed.
type Lister struct {
	// ConnectedSince is when this leader first saw that node's session.
	ConnectedSince  time.Time
	ListConnections func(done func([]*controllerpb.ConnectionEntry, error))
}

// LastRoutes returns the routes of a node's last mirror, or nil if the leader had not learnt them.
type LastRoutes func() map[mirror.Key]struct{}

// siblingPoll has the progress and the last result of polling an absent node's siblings.
type siblingPoll struct {
	polledAt  time.Time
	pollCount int // picks the next sibling, round robin
	report    siblingReport
}

func (t *Tracker) gatherEvidence(view *fsm.View, node *fsm.Node, away absence) evidence {
	if node.State == fsm.NodeLeaving {
		return evidence{}
	}
	e := evidence{
		links: t.summarizeLinks(view, node), siblingReport: away.siblingPoll.report, linkOutlivedStream: away.linkOutlivedStream, nodeEnded: isKnownToHaveEnded(node, away),
		lacksRoutes:          func() bool { return lacksRoutes(view, node, t.lastKnownRoutes(view, node, away)) },
		linksWithWrongRoutes: func() map[string]bool { return t.linksWithWrongRoutes(view, node, t.lastKnownRoutes(view, node, away)) },
	}
	e.hasSibling = e.links.count > 0 && len(view.LinkCandidates(node.Group)) > 0
	e.mayBeReconnecting = t.mayBeReconnecting(node, away, e.links)
	if away.beganBeforeElection { // sessions.hold does not restart with a new leader, so count from the time stamped in the log (protocol D6).
		e.awayBeforeElection = max(0, away.since.Sub(node.LastSession.At))
	}
	if outlives := node.HasSidecar() && e.links.someLinkIsUp; outlives && t.isDueElseRequeue(node.ID, away.since.Add(outliveTime)) {
		t.updateAbsence(node, func(a *absence) { a.linkOutlivedStream = true })
	}
	return e
}

// isKnownToHaveEnded reports whether links that are down show that the node itself has ended. They do
// if its sidecar has reported its end, or if it has a sidecar and its stream has ended. A node without
// a sidecar also drops its links when its replica restarts. And the end of a stream shows nothing after
// a restore, which ends every session and resets node.Acked to 0.
func isKnownToHaveEnded(node *fsm.Node, away absence) bool {
	return away.sidecarReportedEnd || node.HasSidecar() && node.LastSession.Reason == slimcppb.LossReason_LOSS_REASON_ENDED && node.Acked > 0
}

func (t *Tracker) summarizeLinks(view *fsm.View, node *fsm.Node) (report linkReport) {
	for link := range view.LinksOf(node.ID) {
		if !link.Live() {
			continue
		}
		seen := t.linkStateAtOtherEnd(link, node.ID)
		report.count++
		if seen.down {
			report.down = append(report.down, link)
		}
		if seen.up && link.DestNode == node.ID {
			report.acceptedAndUp = append(report.acceptedAndUp, link)
		}
		report.someLinkWorks = report.someLinkWorks || seen.upAndMonitored
		report.someLinkIsUp = report.someLinkIsUp || seen.up
		if view.CanReplace(link) {
			report.movable = append(report.movable, link)
		} else if seen.upAndMonitored {
			report.someWorkingLinkCannotMove = true
		}
	}
	return report
}

// remoteLinkState is what the other end of an absent node's link knows of that link. If that end has no
// session, only down can be set: it is true if the replicated state does not have the link as up.
type remoteLinkState struct{ down, up, upAndMonitored bool }

// linkStateAtOtherEnd reads the state of a link from the mirror of its other end. The link is up if
// that end has its connection, and also monitored if that end would report its loss within seconds.
// That needs a keepalive, and a route over the link, since a node reports only the loss of links with
// routes.
func (t *Tracker) linkStateAtOtherEnd(link *fsm.Link, nodeID string) (seen remoteLinkState) {
	if link.Status != fsm.LinkApplied {
		return remoteLinkState{down: true}
	}
	t.Evidence.WithMirror(link.PeerOf(nodeID), func(m *mirror.Mirror) {
		observed, up := m.Link(link.ID)
		seen = remoteLinkState{down: !up && m.ListsWereRead, up: up, upAndMonitored: up && observed.HasKeepalive && len(observed.Routes) > 0}
	})
	return seen
}

// pollSibling reads the connections of one of the node's siblings, round robin.
func (t *Tracker) pollSibling(view *fsm.View, node *fsm.Node, away absence, e evidence) {
	siblings := slices.Collect(view.ConnectedMembers(node.Group))
	if node.Group == "" || len(siblings) == 0 {
		t.updateAbsence(node, func(a *absence) { a.siblingPoll = siblingPoll{} })
		return // Check runs again when the next sibling connects.
	}
	linkDown, interval := len(e.links.down) > 0, siblingPollInterval
	if e.mayBeReconnecting {
		interval = reconnectPollInterval
	}
	// Unless a link is down, delay the poll by the departure grace in two cases, in which a sibling's
	// answer would mislead. After a replica has lost power, its sidecars need seconds to notice. And
	// when a site returns, its sidecars reconnect one after the other.
	settle, next := gracesOf(view).departure, away.siblingPoll.polledAt.Add(interval)
	if node.LastSession.Reason != slimcppb.LossReason_LOSS_REASON_ENDED && !linkDown && away.siblingPoll.pollCount == 0 {
		next = away.since.Add(settle)
	}
	sibling, ok := t.Evidence.LookUpLister(siblings[away.siblingPoll.pollCount%len(siblings)])
	if justBack := sibling.ConnectedSince.After(away.since) && time.Since(sibling.ConnectedSince) < settle; !ok || justBack && !linkDown {
		t.CheckAfter(node.ID, interval)
		return
	}
	if !t.isDueElseRequeue(node.ID, next) {
		return
	}
	t.updateAbsence(node, func(a *absence) {
		a.siblingPoll.polledAt, a.siblingPoll.pollCount = time.Now(), a.siblingPoll.pollCount+1
	})
	sibling.ListConnections(func(connections []*controllerpb.ConnectionEntry, err error) {
		t.updateAbsence(node, func(a *absence) { a.siblingPoll.report = newSiblingReport(node, connections, err) })
		t.CheckAfter(node.ID, 0)
	})
}

func newSiblingReport(node *fsm.Node, connections []*controllerpb.ConnectionEntry, err error) siblingReport {
	if err != nil {
		return siblingReport{}
	}
	for _, entry := range connections {
		if entry.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER && entry.GetPeerNodeId() == node.LocalID {
			incoming := entry.GetDirection() == controllerpb.ConnectionDirection_CONNECTION_DIRECTION_INCOMING
			return siblingReport{answered: true, hasInboundFromNode: incoming}
		}
	}
	return siblingReport{answered: true, hasNoConnectionToNode: true}
}
