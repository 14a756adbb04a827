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
	// noLimit stands for a hold without an end, and can still be added to a time.
	noLimit = time.Duration(math.MaxInt64 / 2)
)

// hearing is what the siblings of a node that is cut off have said since.
type hearing struct {
	asked    time.Time
	turn     int  // It picks the sibling that is asked.
	answered bool // The sibling that was asked last has answered, so it is not cut off too.
	lost     bool // That sibling has no connection to the node.
}

// fateOfHeld is fateOf for a node that is cut off.
//
// Say that the gateway a1 is cut off, and that a2 still has a session. If the whole site is cut off,
// a2's session ends up to 10 s later. A link that moved to a2 meanwhile could never be dialled. So
// only a sibling that answers counts.
func (l *leadership) fateOfHeld(node *fsm.Node, absence absence, links linkReport) (grace time.Duration, moves []*fsm.Link) {
	view := l.view()
	graces := view.Fleet().GetGraces()
	switch said := absence.hearing; {
	case links.count > 0 && links.down == links.count && !said.answered:
		grace = milliseconds(graces.GetDepartureMs())
	case links.down == links.count && (links.count > 0 || said.lost):
		return milliseconds(graces.GetFailoverMs()), nil
	case view.Hold() == 0:
		grace = noLimit
	case absence.inherited: // A hold outlasts leaders, so the stamp counts (protocol D6).
		grace = view.Hold() - max(0, absence.since.Sub(node.LastSession.At))
	default:
		grace = view.Hold()
	}
	l.askSibling(node, absence, links.down > 0)
	if absence.hearing.answered && (!links.watched || links.down > 0 || lacksRoutes(view, node)) {
		moves = links.movable
	}
	return grace, moves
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
		sees := slices.ContainsFunc(answer.Connections, func(entry *controllerpb.ConnectionEntry) bool {
			return entry.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER && entry.GetPeerNodeId() == node.LocalID
		})
		l.noteHearing(node, func(said *hearing) { said.answered, said.lost = answer.Err == nil, answer.Err == nil && !sees })
		l.timers.Add(key)
	})
}

// noteHearing changes the hearing about a node, unless that absence has ended.
func (l *leadership) noteHearing(node *fsm.Node, change func(*hearing)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if absence, ok := l.absences[node.ID]; ok && absence.session == node.LastSession.Name {
		change(&absence.hearing)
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
