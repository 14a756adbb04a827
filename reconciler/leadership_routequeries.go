package reconciler

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/routequery"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// routeAnswerTimeout bounds the call that answers a sidecar's query whether the routes of a name are
// set. A sidecar repeats a query whose answer is lost.
const routeAnswerTimeout = 5 * time.Second

func (l *leadership) newQueryTracker() *routequery.Tracker {
	return routequery.New(routequery.Options{
		View: l.view, AwaitsRoute: l.awaitsRoute, Answer: l.answerQueries, Logger: l.Logger,
		HasDeletableRoute: func(nodeID string, name fsm.NameKey) (can bool) {
			l.withMirror(nodeID, func(m *mirror.Mirror) { can = m.HasDeletableRoute(name) })
			return can
		},
	})
}

// awaitsRoute reports whether a node has yet to set a route. A route that it has refused does not
// count, since it will not come in time. A route that still lacks its pin counts: otherwise a member
// could leave a short-lived channel before the pin is set, and the route would be undeletable.
func (l *leadership) awaitsRoute(view *fsm.View, nodeID string, link *fsm.Link, record *fsm.NameRecord) bool {
	d, ok := l.driver(nodeID)
	if !ok {
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.routes.pinsAt(view).LacksPin(link, record) {
		// Mark the name dirty, since pins can become possible without a change of the name.
		d.routes.batch.MarkDirty(record.Key)
		l.routeQueue.Add(nodeID)
		return true
	}
	key := mirror.Key{LinkID: link.ID, Name: record.Key}
	_, refused := d.routes.refusedRoutes[key]
	if state, known := d.linkStates[link.ID]; known && time.Now().Before(state.RouteBackoff.Until) {
		refused = true // The node has no connection of that link.
	}
	return !refused && (d.routes.lacksRoute(link, record.Key) || d.routes.hasUnansweredRouteChange(record.Key))
}

// hasUnansweredRouteChange reports whether the command in flight changes a route of a name. Until its
// answer the mirror is unreliable for that name: it still has a route that is being deleted, and
// already counts as pinned a route that is being pinned.
func (d *routeDriver) hasUnansweredRouteChange(name fsm.NameKey) bool {
	return d.slot.IsTaken() && slices.ContainsFunc(d.mirror.UnansweredRoutes, func(route mirror.Key) bool { return route.Name == name })
}

// answerQueries sends a sidecar the answers to its route queries. It bypasses the node's driver, since
// the node never sees the note.
func (l *leadership) answerQueries(to routequery.Requester, answers *slimcppb.RouteAnswers) {
	command := note.Attach(&controllerpb.ConfigurationCommand{}, &slimcppb.SidecarNote{RouteAnswers: answers})
	call := southbound.Call{NodeID: to.NodeID, Session: to.Session, Term: l.term, Command: command, Timeout: routeAnswerTimeout}
	l.Nodes.Call(call, func(southbound.Answer) {})
}
