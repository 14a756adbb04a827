package channels

import (
	"maps"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// harmGrace is how long an undeletable route may do harm before its link is replaced. The members of a
// closing channel leave one after the other, so for a moment the channel has other routing trees, in
// which nobody sends anything.
const harmGrace = 5 * time.Second

// hop is one direction of the link between two groups.
type hop struct{ from, to string }

// undeletableRoute is an unwanted route of a channel that a node has refused to delete.
type undeletableRoute struct {
	nodeID, linkID string
	// linkRevision is the link's revision at the node's end. A higher revision may belong to another
	// connection (protocol L1).
	linkRevision uint64
	// harmfulSince is since when the route has duplicated or leaked messages. It is zero while the
	// route does no harm.
	harmfulSince time.Time
}

// undeletableRouteSet has the unwanted routes of one of a channel's instance ids that nodes cannot delete.
type undeletableRouteSet map[hop]*undeletableRoute

// dropEnded forgets the routes whose connection may have ended. If the connection is still there, the
// node's driver reports the route again.
func (s undeletableRouteSet) dropEnded(view *fsm.View) {
	maps.DeleteFunc(s, func(_ hop, route *undeletableRoute) bool {
		if route.linkRevision > view.Index() {
			return false // Keep the route: the caller's view is older than the route's connection.
		}
		link, ok := view.Link(route.linkID)
		return !ok || !link.UsedBy(route.nodeID) || link.RevisionAt(route.nodeID) > route.linkRevision
	})
}

// Verdict is the decision whether an unwanted route that its node cannot delete may stay, or its link
// must be replaced.
type Verdict struct {
	// Harm says why the route is worth a new link. It is empty if the route stays.
	Harm string
	// RecheckAt is when the route must be evaluated again even if the state does not change; zero if it
	// need not be.
	RecheckAt time.Time
}

// EvaluateUndeletableRoute records that a node cannot delete its unwanted route of a name over a link
// that it uses, and decides whether that route may stay. A new such route can form a loop with those of
// other nodes, so it also returns the ids of these nodes, to be evaluated again. The last result is
// false if the name is not known to be a channel's.
func (r *Registry) EvaluateUndeletableRoute(view *fsm.View, name fsm.Name, node *fsm.Node, link *fsm.Link) (_ Verdict, others []string, _ bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.isChannelLocked(serviceOf(name)) {
		return Verdict{}, nil, false
	}
	c := r.liveChannels[serviceOf(name)]
	if c == nil {
		return Verdict{}, nil, true
	}
	var due time.Time
	if record, ok := view.NameRecord(name); ok {
		over := hop{node.Group, link.PeerGroup(node.Group)}
		var route *undeletableRoute
		route, others = c.recordUndeletableRoute(view, name, over, undeletableRoute{nodeID: node.ID, linkID: link.ID, linkRevision: link.RevisionAt(node.ID)})
		harm := newFlow(view, record, c.undeletableRoutes[name]).harmOf(over)
		if due = c.removalDeadline(route, harm); !time.Now().Before(due) && harm != harmless {
			return Verdict{Harm: string(harm)}, others, true
		}
	}
	return Verdict{RecheckAt: earlier(due, c.countsAsChannelUntil())}, others, true
}

// recordUndeletableRoute stores an undeletable route if it is new, and returns the stored route. For a
// new route it also returns the ids of the nodes that have other undeletable routes of the name.
func (c *channel) recordUndeletableRoute(view *fsm.View, name fsm.Name, over hop, route undeletableRoute) (_ *undeletableRoute, others []string) {
	if c.undeletableRoutes[name] == nil {
		c.undeletableRoutes[name] = undeletableRouteSet{}
	}
	routes := c.undeletableRoutes[name]
	routes.dropEnded(view)
	if routes[over] == nil {
		for _, other := range routes {
			others = append(others, other.nodeID)
		}
		routes[over] = &route
	}
	return routes[over], others
}

// removalDeadline returns when a route has to be removed for the harm that it does now; zero if it does none.
func (c *channel) removalDeadline(route *undeletableRoute, harm harmKind) time.Time {
	if harm == harmless {
		route.harmfulSince = time.Time{}
		return time.Time{}
	}
	if route.harmfulSince.IsZero() {
		route.harmfulSince = time.Now()
	}
	switch harm {
	case harmBreaksRule:
		return route.harmfulSince
	case harmLeak: // Count from the last change of members too: if none has just left, the leak comes from a new rule or segment, which must take effect at once.
		return earlier(route.harmfulSince, c.membersChangedAt).Add(harmGrace)
	default:
		return route.harmfulSince.Add(harmGrace)
	}
}

// resetHarmlessTimers clears harmfulSince for the undeletable routes that do no harm in a new view. No
// driver evaluates a route that is wanted again, so without this the route would not get the whole
// grace when it next does harm.
func (c *channel) resetHarmlessTimers(view *fsm.View) {
	for name, routes := range c.undeletableRoutes {
		record, announced := view.NameRecord(name)
		if !announced {
			delete(c.undeletableRoutes, name)
			continue
		}
		routes.dropEnded(view)
		for over, route := range routes {
			if !route.harmfulSince.IsZero() && newFlow(view, record, routes).harmOf(over) == harmless {
				route.harmfulSince = time.Time{}
			}
		}
	}
}
