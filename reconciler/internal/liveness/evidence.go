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
	// siblingPause is the time between two questions to the siblings of a node that is cut off.
	siblingPause = 3 * time.Second
	// outliveTime is how long a link must outlast a node's stream to show that the node did not die
	// then. The links of a dead node end with its stream or, by their shorter keepalive, before it.
	outliveTime = 3 * time.Second
)

// Witnesses are how a tracker learns about a node from others.
type Witnesses struct {
	// WithMirror calls read with the locked mirror of a node, if that has a session.
	WithMirror func(nodeID string, read func(*mirror.Mirror))
	// Sibling returns a node that has a session.
	Sibling func(nodeID string) (Sibling, bool)
	// Harms reports whether a route that a node should not have is worth a new link (protocol N6, N13).
	Harms func(view *fsm.View, node *fsm.Node, forwarding fsm.ForwardingLinks, link *fsm.Link, name desired.Name) bool
}

// Sibling is a node that can be asked for its connections.
type Sibling struct {
	// Since is when this leader first saw its session.
	Since           time.Time
	ListConnections func(done func([]*controllerpb.ConnectionEntry, error))
}

// LastRoutes returns the routes of a node's last mirror, or nil if the leader had not learnt them.
type LastRoutes func() map[mirror.Key]struct{}

// siblingPoll is where the questions to the siblings of a node stand.
type siblingPoll struct {
	asked  time.Time
	turn   int // It picks the sibling that is asked.
	report siblingReport
}

func (t *Tracker) gather(view *fsm.View, node *fsm.Node, away absence) evidence {
	if node.State == fsm.NodeLeaving {
		return evidence{}
	}
	e := evidence{
		links: t.reportLinks(view, node), sibling: away.poll.report, outlived: away.outlived, ownEnd: endedByItself(node, away),
		lacksRoutes:   func() bool { return lacksRoutes(view, node, t.routesOf(view, node, away)) },
		outdatedLinks: func() map[string]bool { return t.outdatedLinks(view, node, t.routesOf(view, node, away)) },
	}
	e.hasSibling = e.links.count > 0 && len(view.LinkCandidates(node.Group)) > 0
	if away.inherited { // A hold outlasts leaders, so the stamp counts (protocol D6).
		e.awayBefore = max(0, away.since.Sub(node.LastSession.At))
	}
	if outlives := node.HasSidecar() && e.links.someUp; outlives && t.isDue(node.ID, away.since.Add(outliveTime)) {
		t.update(node, func(a *absence) { a.outlived = true })
	}
	return e
}

// endedByItself reports whether links that are down show a failure of the node. They do not for a node
// without a sidecar, which also drops them when its replica restarts. Nor do they after a restore, which
// ends every session and takes back all that the nodes had confirmed.
func endedByItself(node *fsm.Node, away absence) bool {
	return away.reportedGone || node.HasSidecar() && node.LastSession.Reason == slimcppb.LossReason_LOSS_REASON_ENDED && node.Acked > 0
}

func (t *Tracker) reportLinks(view *fsm.View, node *fsm.Node) (report linkReport) {
	for link := range view.LinksOf(node.ID) {
		if !link.Live() {
			continue
		}
		seen := t.seenByOtherEnd(link, node.ID)
		report.count++
		if seen.down {
			report.down = append(report.down, link)
		}
		report.someWork = report.someWork || seen.works
		report.someUp = report.someUp || seen.up
		if view.CanReplace(link) {
			report.movable = append(report.movable, link)
		} else if seen.works {
			report.irreplaceable = true
		}
	}
	return report
}

// sighting is what one end knows of a link. Nothing is set if that end cannot be asked.
type sighting struct{ down, up, works bool }

// seenByOtherEnd takes a link for up if the other end has its connection. It works if that end would also
// report its loss within seconds. That takes a keepalive, and a route over the link, since a node reports
// the loss of no other.
func (t *Tracker) seenByOtherEnd(link *fsm.Link, nodeID string) (seen sighting) {
	if link.Status != fsm.LinkApplied {
		return sighting{down: true}
	}
	t.Witnesses.WithMirror(link.PeerOf(nodeID), func(m *mirror.Mirror) {
		observed, up := m.Link(link.ID)
		seen = sighting{down: !up && m.Listed, up: up, works: up && observed.Keepalive && len(observed.Routes) > 0}
	})
	return seen
}

// askSibling reads the connections of one of the node's siblings, each in turn.
func (t *Tracker) askSibling(view *fsm.View, node *fsm.Node, away absence, linkDown bool) {
	siblings := slices.Collect(view.ConnectedMembers(node.Group))
	if node.Group == "" || len(siblings) == 0 {
		t.update(node, func(a *absence) { a.poll = siblingPoll{} })
		return // The next sibling that connects has the node checked.
	}
	// A sidecar needs seconds to notice that its replica has lost power. And when a site returns, its
	// sidecars are attached one after the other. So the questions wait in both cases, unless a link is down.
	settle, next := gracesOf(view).departure, away.poll.asked.Add(siblingPause)
	if node.LastSession.Reason != slimcppb.LossReason_LOSS_REASON_ENDED && !linkDown && away.poll.turn == 0 {
		next = away.since.Add(settle)
	}
	sibling, ok := t.Witnesses.Sibling(siblings[away.poll.turn%len(siblings)])
	if justBack := sibling.Since.After(away.since) && time.Since(sibling.Since) < settle; !ok || justBack && !linkDown {
		t.CheckAfter(node.ID, siblingPause)
		return
	}
	if !t.isDue(node.ID, next) {
		return
	}
	t.update(node, func(a *absence) { a.poll.asked, a.poll.turn = time.Now(), a.poll.turn+1 })
	sibling.ListConnections(func(connections []*controllerpb.ConnectionEntry, err error) {
		t.update(node, func(a *absence) { a.poll.report = reportOn(node, connections, err) })
		t.CheckAfter(node.ID, 0)
	})
}

func reportOn(node *fsm.Node, connections []*controllerpb.ConnectionEntry, err error) siblingReport {
	if err != nil {
		return siblingReport{}
	}
	for _, entry := range connections {
		if entry.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER && entry.GetPeerNodeId() == node.LocalID {
			incoming := entry.GetDirection() == controllerpb.ConnectionDirection_CONNECTION_DIRECTION_INCOMING
			return siblingReport{answered: true, accepted: incoming}
		}
	}
	return siblingReport{answered: true, lost: true}
}
