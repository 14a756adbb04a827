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
	// noLimit stands for a hold without an end, and can still be added to a time.
	noLimit = time.Duration(math.MaxInt64 / 2)
)

// graces are the settings under "sessions" in the fleet configuration. A hold of 0 has no limit.
type graces struct{ failover, departure, detached, hold time.Duration }

func gracesOf(view *fsm.View) graces {
	set := view.Fleet().GetGraces()
	return graces{
		failover:  time.Duration(set.GetFailoverMs()) * time.Millisecond,
		departure: time.Duration(set.GetDepartureMs()) * time.Millisecond,
		detached:  time.Duration(set.GetDetachedMs()) * time.Millisecond,
		hold:      view.Hold(),
	}
}

// evidence is what the leader knows of a node without a session.
type evidence struct {
	links linkReport
	// hasSibling says that the node has links, and its group another node that could hold some.
	hasSibling bool
	// lacksRoutes reports whether the state wants a route that the node has not confirmed. It is a
	// function since it reads all names, and few decisions need it.
	lacksRoutes func() bool
	// ownEnd says that the node's sidecar has reported its end, or that a replica has seen the sidecar's stream end.
	ownEnd bool

	// The other fields are only for a node with a sidecar.

	sibling siblingReport
	// outlived says that a link was still up some seconds after the node's stream had ended.
	outlived bool
	// awayBefore is how long the node had been away when this leader found it so.
	awayBefore time.Duration
	// outdatedLinks returns the ids of the links over which the node has wrong routes. It reads all names too.
	outdatedLinks func() map[string]bool
}

// linkReport is what the other ends say of the node's links.
type linkReport struct {
	count         int
	someUp        bool        // The other end of some link has its connection.
	someWork      bool        // Some link is known to work.
	irreplaceable bool        // Some link is known to work, and no sibling can take it.
	movable       []*fsm.Link // A connected sibling could take these.
	down          []*fsm.Link // These are known to be down.
}

func (r linkReport) allDown() bool { return r.count > 0 && len(r.down) == r.count }

// siblingReport is the answer of the sibling that was asked last.
type siblingReport struct {
	answered bool // So the sibling is not cut off too.
	lost     bool // It has no connection to the node.
	// accepted says that it has a connection which the node has dialled. Only that shows that the node
	// lives: a static peer goes on listing a dead sibling that it has dialled itself.
	accepted bool
}

// decision holds until the evidence or the state changes. A sibling may come or go meanwhile.
type decision struct {
	// grace is how long the node may be away before it departs.
	grace time.Duration
	// moves are the links that go to a sibling after the failover grace, although the node stays.
	moves []*fsm.Link
	// askSiblings says that their next answer could change the decision.
	askSiblings bool
	// witnessed says that others have seen the node fail, so its grace need not wait for returning nodes (protocol D3).
	witnessed bool
}

func decide(node *fsm.Node, g graces, e evidence) decision {
	switch {
	case node.State == fsm.NodeLeaving && node.Connected():
		return decision{grace: leavingTimeout}
	case node.State == fsm.NodeLeaving:
		return decision{}
	case node.HasSidecar():
		return decideHeld(g, e)
	}
	return decidePlain(node.LastSession.Reason, g, e)
}

// decidePlain is for a node without a sidecar, which drops the links that it has dialled when its stream
// ends (protocol D2). If the leader has only lost sight of the node's replica, that stream may live on.
func decidePlain(reason slimcppb.LossReason, g graces, e evidence) decision {
	replicaUnreachable := reason == slimcppb.LossReason_LOSS_REASON_UNREACHABLE
	linksWork := e.links.someWork && len(e.links.down) == 0
	switch {
	case replicaUnreachable && linksWork && !e.lacksRoutes():
		return decision{grace: g.detached} // All is well, and a move would cost messages.
	case e.links.irreplaceable, replicaUnreachable && (linksWork || !e.hasSibling):
		return decision{grace: g.detached, moves: e.links.movable}
	case replicaUnreachable:
		return decision{} // Its links are in doubt, and a sibling can take them at once.
	case e.hasSibling && reason == slimcppb.LossReason_LOSS_REASON_ENDED:
		return decision{grace: g.failover, witnessed: e.ownEnd && e.links.allDown()}
	}
	return decision{grace: g.departure}
}

// decideHeld is for a node with a sidecar, which keeps its links when its stream ends (protocol H3). It
// stays for the whole hold, unless the witnesses show that it is dead.
//
// Say that the gateway a1 is cut off, and that a2 still has a session. If the whole site is cut off,
// a2's session ends up to 10 s later. A link that moved to a2 meanwhile could never be dialled. So
// only a sibling that answers counts.
func decideHeld(g graces, e evidence) decision {
	noLinkUp := len(e.links.down) == e.links.count
	lostAllLinks := e.links.allDown()
	seenAlive := e.sibling.accepted || e.outlived
	d := decision{askSiblings: true}
	switch {
	case lostAllLinks && !e.sibling.answered:
		d.grace = g.departure
	case noLinkUp && e.sibling.lost, lostAllLinks && !seenAlive:
		return decision{grace: g.failover, witnessed: lostAllLinks && (e.ownEnd || e.sibling.lost)}
	case g.hold == 0:
		d.grace = noLimit
	default:
		d.grace = g.hold - e.awayBefore
	}
	if e.sibling.answered {
		d.moves = movesOfHeld(e)
	}
	return d
}

// movesOfHeld returns the links that a sibling takes from a node that is cut off. A move costs
// messages, and leaves the node a connection that nobody can end. So a link stays unless it is down,
// its routes are outdated, or the node seems to be dead.
func movesOfHeld(e evidence) []*fsm.Link {
	if e.sibling.lost && (!e.links.someWork || len(e.links.down) > 0) {
		return e.links.movable
	}
	outdated := e.outdatedLinks()
	return slices.DeleteFunc(slices.Clone(e.links.movable), func(link *fsm.Link) bool {
		return !outdated[link.ID] && !slices.Contains(e.links.down, link)
	})
}
