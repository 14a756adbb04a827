package liveness

import (
	"math"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// leavingTimeout bounds how long the streams of a leaving node may take to end (protocol D5).
	leavingTimeout = 5 * time.Second
	// noLimit is the grace of a node that does not depart for now, as with a sessions.hold without
	// limit. It is small enough to be added to a time.
	noLimit = time.Duration(math.MaxInt64 / 2)
)

// gracePeriods are how long a node without a session is waited for in different cases, from "sessions"
// in the fleet configuration. replicaUnreachable is detached_grace, not replica_grace. A holdTime of 0
// has no limit.
type gracePeriods struct{ failover, departure, replicaUnreachable, holdTime time.Duration }

func gracesOf(view *fsm.View) gracePeriods {
	set := view.Fleet().GetGraces()
	return gracePeriods{
		failover:           time.Duration(set.GetFailoverMs()) * time.Millisecond,
		departure:          time.Duration(set.GetDepartureMs()) * time.Millisecond,
		replicaUnreachable: time.Duration(set.GetDetachedMs()) * time.Millisecond,
		holdTime:           view.Hold(),
	}
}

// evidence is what the leader knows of a node without a session.
type evidence struct {
	links linkReport
	// hasSibling is true if the node has links, and its group has another node that could take some.
	hasSibling bool
	// lacksRoutes reports whether the state wants a route that the node has not confirmed. It is a
	// function since it reads all names, and few decisions need it.
	lacksRoutes func() bool
	// nodeEnded is true if the node's sidecar has reported the node's end, or a replica has seen the
	// sidecar's stream end.
	nodeEnded bool
	// mayBeReconnecting is true for a short while after the stream of a node without a sidecar has
	// ended, as long as a link that the node has accepted is up and nobody has seen the node end.
	mayBeReconnecting bool

	// The following fields are used only for a node with a sidecar.

	// siblingReport is what a sibling's connections show about the node.
	siblingReport siblingReport
	// linkOutlivedStream is true if a link was still up some seconds after the node's stream had ended.
	linkOutlivedStream bool
	// awayBeforeElection is how long the node had already been away when this leadership began.
	awayBeforeElection time.Duration
	// linksWithWrongRoutes returns the ids of the links over which the node lacks a route or has a
	// harmful one. It is a function since it reads all names.
	linksWithWrongRoutes func() map[string]bool
}

// linkReport sums up the state of an absent node's links, as their other ends see it.
type linkReport struct {
	count                     int
	someLinkIsUp              bool        // The other end of some link has its connection.
	someLinkWorks             bool        // Some link is up, and its other end would report its loss within seconds.
	someWorkingLinkCannotMove bool        // Some link is known to work, and no sibling can take it.
	movable                   []*fsm.Link // the links that a connected sibling could take
	down                      []*fsm.Link // the links that are known to be down
	acceptedAndUp             []*fsm.Link // the links that the node has accepted, and whose source has their connection
}

func (r linkReport) movableAndDown() []*fsm.Link {
	return slices.DeleteFunc(slices.Clone(r.movable), func(link *fsm.Link) bool { return !slices.Contains(r.down, link) })
}

func (r linkReport) allDown() bool { return r.count > 0 && len(r.down) == r.count }

// siblingReport is what the last polled sibling's connections show about an absent node.
type siblingReport struct {
	answered              bool // The sibling has answered, so it is not cut off too.
	hasNoConnectionToNode bool // The sibling has no connection to the node.
	// hasInboundFromNode is true if the sibling has a connection which the node has dialled. Only that
	// shows that the node lives: a static peer goes on listing a dead sibling that it has dialled
	// itself.
	hasInboundFromNode bool
}

// decision is what becomes of an absent node. It is valid until the evidence or the state changes, as
// when a sibling comes or goes.
type decision struct {
	// grace is how long the node may be away before it departs.
	grace time.Duration
	// linksToMove are the links that go to a sibling after the failover grace, although the node stays.
	linksToMove []*fsm.Link
	// pollSiblings is true if the siblings' next answer could change the decision.
	pollSiblings bool
	// failureCorroborated is true if others have seen the node fail. Its grace then starts at once,
	// even after an election or while a lost replica's nodes reconnect (protocol D3).
	failureCorroborated bool
}

func decide(node *fsm.Node, g gracePeriods, e evidence) decision {
	switch {
	case node.State == fsm.NodeLeaving && node.Connected():
		return decision{grace: leavingTimeout}
	case node.State == fsm.NodeLeaving:
		return decision{}
	case node.HasSidecar():
		return decideWithSidecar(g, e)
	}
	return decideWithoutSidecar(node.LastSession.Reason, g, e)
}

// decideWithoutSidecar decides when an absent node without a sidecar departs, and which of its links
// move before that (protocol D2). Such a node drops the links that it has dialled when its stream ends.
// But if the leader merely cannot reach the node's replica, that stream may live on.
func decideWithoutSidecar(reason slimcppb.LossReason, g gracePeriods, e evidence) decision {
	replicaUnreachable := reason == slimcppb.LossReason_LOSS_REASON_UNREACHABLE
	linksWork := e.links.someLinkWorks && len(e.links.down) == 0
	switch {
	case e.mayBeReconnecting && reason == slimcppb.LossReason_LOSS_REASON_ENDED:
		return decision{grace: noLimit, linksToMove: e.links.movableAndDown(), pollSiblings: e.hasSibling}
	case e.mayBeReconnecting:
		return decision{grace: noLimit} // Its replica has ended the stream on purpose, so even the links that are down wait.
	case replicaUnreachable && linksWork && !e.lacksRoutes():
		return decision{grace: g.replicaUnreachable} // The node's links and routes work, and moving the links would cost messages.
	case e.links.someWorkingLinkCannotMove, replicaUnreachable && (linksWork || !e.hasSibling):
		return decision{grace: g.replicaUnreachable, linksToMove: e.links.movable}
	case replicaUnreachable:
		return decision{} // The node's links may be down, and a sibling can take them at once.
	case e.hasSibling && reason == slimcppb.LossReason_LOSS_REASON_ENDED:
		return decision{grace: g.failover, failureCorroborated: e.nodeEnded && e.links.allDown()}
	}
	return decision{grace: g.departure}
}

// decideWithSidecar decides when an absent node with a sidecar departs, and which of its links move
// before that (protocol H3). Such a node keeps its links when its stream ends. It stays for all of
// sessions.hold, unless the evidence shows that it is dead.
//
// Say that the gateway a1 is cut off, and that a2 still has a session. If the whole site is cut off,
// a2's session ends up to 10 s later. A link that moved to a2 meanwhile could never be dialled. So only
// a sibling that answers counts.
func decideWithSidecar(g gracePeriods, e evidence) decision {
	noLinkUp := len(e.links.down) == e.links.count
	lostAllLinks := e.links.allDown()
	seenAlive := e.siblingReport.hasInboundFromNode || e.linkOutlivedStream
	d := decision{pollSiblings: true}
	switch {
	case lostAllLinks && !e.siblingReport.answered:
		d.grace = g.departure
	case noLinkUp && e.siblingReport.hasNoConnectionToNode, lostAllLinks && !seenAlive:
		return decision{grace: g.failover, failureCorroborated: lostAllLinks && (e.nodeEnded || e.siblingReport.hasNoConnectionToNode)}
	case g.holdTime == 0:
		d.grace = noLimit
	default:
		d.grace = g.holdTime - e.awayBeforeElection
	}
	if e.siblingReport.answered {
		d.linksToMove = linksToMoveWhenCutOff(e)
	}
	return d
}

// linksToMoveWhenCutOff returns the links that a sibling takes from a node that is cut off. A move costs
// messages, and leaves the node a connection that nobody can end. So a link stays unless it is down,
// its routes are outdated, or the node seems to be dead.
func linksToMoveWhenCutOff(e evidence) []*fsm.Link {
	if e.siblingReport.hasNoConnectionToNode && (!e.links.someLinkWorks || len(e.links.down) > 0) {
		return e.links.movable
	}
	outdated := e.linksWithWrongRoutes()
	return slices.DeleteFunc(slices.Clone(e.links.movable), func(link *fsm.Link) bool {
		return !outdated[link.ID] && !slices.Contains(e.links.down, link)
	})
}
