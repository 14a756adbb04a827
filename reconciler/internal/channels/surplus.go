package channels

import (
	"maps"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// grace is how long a surplus route may do harm. The members of a channel that closes leave one
// after the other, so it has other trees for a moment, in which nobody sends anything.
const grace = 5 * time.Second

// hop is one direction of the link between two groups.
type hop struct{ from, to string }

// surplusRoute is a route that a node has refused to delete.
type surplusRoute struct {
	nodeID, linkID string
	// revision is that of the link at the node. A higher one may be of another connection (protocol L1).
	revision uint64
	// harmsSince is zero while the route does no harm.
	harmsSince time.Time
}

// surplusRoutes are those of one id of a channel.
type surplusRoutes map[hop]*surplusRoute

// dropEnded forgets the routes whose connection may have ended. If it has not, their nodes tell of them again.
func (s surplusRoutes) dropEnded(view *fsm.View) {
	maps.DeleteFunc(s, func(_ hop, route *surplusRoute) bool {
		if route.revision > view.Index() {
			return false // The caller's view is older than the connection.
		}
		link, ok := view.Link(route.linkID)
		return !ok || !link.UsedBy(route.nodeID) || link.RevisionAt(route.nodeID) > route.revision
	})
}

// Verdict is what becomes of a surplus route.
type Verdict struct {
	// Harm says why the route is worth a new link. It is empty if the route stays.
	Harm string
	// Until is when the verdict may change although the state does not; zero if it cannot.
	Until time.Time
}

// Judge notes that a node cannot delete its unwanted route of a name over a link that it uses. A new such
// route can close a circle with the routes of other nodes, whose ids it returns so that they ask again. It
// returns false if the name is not known to be a channel's.
func (r *Registry) Judge(view *fsm.View, name fsm.Name, node *fsm.Node, link *fsm.Link) (_ Verdict, others []string, _ bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.knows(serviceOf(name)) {
		return Verdict{}, nil, false
	}
	c := r.live[serviceOf(name)]
	if c == nil {
		return Verdict{}, nil, true
	}
	var due time.Time
	if record, ok := view.NameRecord(name); ok {
		over := hop{node.Group, link.PeerGroup(node.Group)}
		var route *surplusRoute
		route, others = c.note(view, name, over, surplusRoute{nodeID: node.ID, linkID: link.ID, revision: link.RevisionAt(node.ID)})
		does := newFlow(view, record, c.surplus[name]).harmOf(over)
		if due = c.due(route, does); !time.Now().Before(due) && does != harmless {
			return Verdict{Harm: string(does)}, others, true
		}
	}
	return Verdict{Until: earlier(due, c.trustedUntil())}, others, true
}

// note returns the record of a route. If that is new, it also returns the nodes of the other routes.
func (c *channel) note(view *fsm.View, name fsm.Name, over hop, route surplusRoute) (_ *surplusRoute, others []string) {
	if c.surplus[name] == nil {
		c.surplus[name] = surplusRoutes{}
	}
	routes := c.surplus[name]
	routes.dropEnded(view)
	if routes[over] == nil {
		for _, other := range routes {
			others = append(others, other.nodeID)
		}
		routes[over] = &route
	}
	return routes[over], others
}

// due returns when a route has to go for the harm that it does now; zero if it does none.
func (c *channel) due(route *surplusRoute, does harm) time.Time {
	if does == harmless {
		route.harmsSince = time.Time{}
		return time.Time{}
	}
	if route.harmsSince.IsZero() {
		route.harmsSince = time.Now()
	}
	switch does {
	case refused:
		return route.harmsSince
	case leaks: // If no member has just left, the cause is a new rule or segment, which must hold at once.
		return earlier(route.harmsSince, c.changed).Add(grace)
	default:
		return route.harmsSince.Add(grace)
	}
}

// forgive stops the clocks of the routes that do no harm in a new view. Nobody asks about a route
// that is wanted again, and its next harm needs the whole grace.
func (c *channel) forgive(view *fsm.View) {
	for name, routes := range c.surplus {
		record, announced := view.NameRecord(name)
		if !announced {
			delete(c.surplus, name)
			continue
		}
		routes.dropEnded(view)
		for over, route := range routes {
			if !route.harmsSince.IsZero() && newFlow(view, record, routes).harmOf(over) == harmless {
				route.harmsSince = time.Time{}
			}
		}
	}
}
