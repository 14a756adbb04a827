package reconciler

import (
	"math"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

// A held node that loses its stream keeps its links, so the end of its session says nothing
// (protocol H3). Two witnesses tell a dead node from one that is cut off: the other ends of its
// links, and its siblings.

const (
	// siblingPause is the time between two questions to the siblings of a node that is cut off.
	siblingPause = 3 * time.Second
	// outliveTime is how long a link must outlast a node's stream to show that the node did not die
	// then. The links of a dead node end with its stream or, by their shorter keepalive, before it.
	outliveTime = 3 * time.Second
	// noLimit stands for a hold without an end, and can still be added to a time.
	noLimit = time.Duration(math.MaxInt64 / 2)
)

// hearing is what the siblings of a node that is cut off have said since.
type hearing struct {
	asked    time.Time
	turn     int  // It picks the sibling that is asked.
	answered bool // The sibling that was asked last has answered, so it is not cut off too.
	lost     bool // That sibling has no connection to the node.
	// sure: that sibling has accepted a connection from the node. A static peer also lists a dead
	// sibling, if it has dialled that one.
	sure bool
}

// fateOfHeld is fateOf for a node that is cut off.
//
// Say that the gateway a1 is cut off, and that a2 still has a session. If the whole site is cut off,
// a2's session ends up to 10 s later. A link that moved to a2 meanwhile could never be dialled. So
// only a sibling that answers counts.
func (l *leadership) fateOfHeld(node *fsm.Node, away absence, links linkReport) (grace time.Duration, moves []*fsm.Link) {
	view := l.view()
	graces, said, allDown := view.Fleet().GetGraces(), away.hearing, len(links.lost) == links.count
	if links.standing && !away.outlived && l.isDue(node.ID, away.since.Add(outliveTime)) {
		l.noteAbsence(node, func(a *absence) { a.outlived = true })
	}
	lostLinks, vouched := allDown && links.count > 0, said.sure || away.outlived
	switch {
	case lostLinks && !said.answered:
		grace = milliseconds(graces.GetDepartureMs())
	case allDown && said.lost, lostLinks && !vouched:
		return milliseconds(graces.GetFailoverMs()), nil
	case view.Hold() == 0:
		grace = noLimit
	case away.inherited: // A hold outlasts leaders, so the stamp counts (protocol D6).
		grace = view.Hold() - max(0, away.since.Sub(node.LastSession.At))
	default:
		grace = view.Hold()
	}
	l.askSibling(node, away, len(links.lost) > 0)
	if !said.answered {
		return grace, nil
	}
	return grace, l.movesOfHeld(node, away, links)
}

// movesOfHeld returns the links that a sibling takes from a node that is cut off. A move costs
// messages, and leaves the node a connection that nobody can end. So a link stays unless it is down,
// its routes are outdated, or the node seems to be dead.
func (l *leadership) movesOfHeld(node *fsm.Node, away absence, links linkReport) []*fsm.Link {
	if away.hearing.lost && (!links.watched || len(links.lost) > 0) {
		return links.movable
	}
	view := l.view()
	if away.confirmed == nil {
		away.confirmed = confirmedBy(view, node, away.lastDriver)
		l.noteAbsence(node, func(a *absence) { a.confirmed, a.lastDriver = away.confirmed, nil })
	}
	outdated := l.outdatedLinks(view, node, away.confirmed)
	return slices.DeleteFunc(links.movable, func(link *fsm.Link) bool { return !outdated[link.ID] && !slices.Contains(links.lost, link) })
}

// askSibling reads the connections of one of the node's siblings, each in turn.
func (l *leadership) askSibling(node *fsm.Node, absence absence, linkLost bool) {
	view, key := l.view(), timerKey(timerNode, node.ID)
	// A sidecar needs seconds to notice that its replica has lost power. And when a site returns,
	// its sidecars are attached one after the other.
	settle := milliseconds(view.Fleet().GetGraces().GetDepartureMs())
	next := absence.hearing.asked.Add(siblingPause)
	if node.LastSession.Reason != slimcppb.LossReason_LOSS_REASON_ENDED && !linkLost && absence.hearing.turn == 0 {
		next = absence.since.Add(settle)
	}
	siblings := slices.Collect(view.ConnectedMembers(node.Group))
	if node.Group == "" || len(siblings) == 0 {
		l.noteHearing(node, func(said *hearing) { *said = hearing{} })
		return // The next sibling that connects has the node looked at.
	}
	sibling, ok := l.driver(siblings[absence.hearing.turn%len(siblings)])
	if !ok || !linkLost && sibling.created.After(absence.since) && time.Since(sibling.created) < settle {
		next = time.Now().Add(siblingPause)
	}
	if !l.isDue(node.ID, next) {
		return
	}
	l.noteHearing(node, func(said *hearing) { said.asked, said.turn = time.Now(), said.turn+1 })
	call := southbound.Call{NodeID: sibling.id, Session: sibling.session.Name, Term: l.term, ListConnections: true, Timeout: southbound.SilentAfter}
	l.Nodes.Call(call, func(answer southbound.Answer) {
		at := slices.IndexFunc(answer.Connections, func(entry *controllerpb.ConnectionEntry) bool {
			return entry.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER && entry.GetPeerNodeId() == node.LocalID
		})
		l.noteHearing(node, func(said *hearing) {
			said.answered, said.lost = answer.Err == nil, answer.Err == nil && at < 0
			said.sure = at >= 0 && answer.Connections[at].GetDirection() == controllerpb.ConnectionDirection_CONNECTION_DIRECTION_INCOMING
		})
		l.timers.Add(key)
	})
}

// noteHearing changes the hearing about a node, unless that absence has ended.
func (l *leadership) noteHearing(node *fsm.Node, change func(*hearing)) {
	l.noteAbsence(node, func(a *absence) { change(&a.hearing) })
}

func (l *leadership) noteAbsence(node *fsm.Node, change func(*absence)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if absence, ok := l.absences[node.ID]; ok && absence.session == node.LastSession.Name {
		change(&absence)
		l.absences[node.ID] = absence
	}
}

// manages reports whether the driver removes a connection, and the routes over it, if the state does
// not know them. A held node keeps what another cluster made it dial (protocol H2).
func (d *driver) manages(view *fsm.View, linkID string) bool {
	return view.OwnLinkID(linkID) || d.session.Held && fsm.IsLinkID(linkID)
}

// keptRoutes reports whether the node's own stream is older than the session, so that the node can
// still delete the routes that it had before (protocol N6).
func (d *driver) keptRoutes() bool { return d.stage == stageContinued || d.session.Continued }
