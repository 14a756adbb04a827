package reconciler

import (
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/routequery"
	"github.com/slim-cp/slim-cp/southbound"
)

// routeAnswerTimeout ends the call that carries an answer. A sidecar repeats a query whose answer is lost.
const routeAnswerTimeout = 5 * time.Second

func (l *leadership) newQueryTracker() *routequery.Tracker {
	return routequery.New(routequery.Options{
		View: l.view, Awaits: l.awaitsRoute, Answer: l.answerQueries, Logger: l.Logger,
		CanDelete: func(nodeID string, name fsm.NameKey) (can bool) {
			l.withMirror(nodeID, func(m *mirror.Mirror) { can = m.CanDelete(name) })
			return can
		},
	})
}

// awaitsRoute reports whether a node has yet to set a route. One that it has refused will not come in time.
// A pin counts too, or a member could leave a short-lived channel ahead of it.
func (l *leadership) awaitsRoute(view *fsm.View, nodeID string, link *fsm.Link, record *fsm.NameRecord) bool {
	d, ok := l.driver(nodeID)
	if !ok {
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.routes.lacksPin(view, link, record) {
		// Pins can become possible without a change of the name, as when an upgrade is finalized.
		d.routes.batch.Mark(record.Key)
		l.routes.Add(nodeID)
		return true
	}
	key := mirror.Key{LinkID: link.ID, Name: record.Key}
	_, refused := d.routes.failures[key]
	if state, known := d.linkStates[link.ID]; known && time.Now().Before(state.RouteBackoff.Until) {
		refused = true // The node has no connection of that link.
	}
	return !refused && (d.routes.lacks(link, record.Key) || d.routes.isChanging(record.Key))
}

// isChanging reports whether the node has yet to answer a command with a route of a name. Until then the mirror has a
// route that is being deleted, and counts one as pinned that is being pinned.
func (d *routeDriver) isChanging(name fsm.NameKey) bool {
	return d.slot.Taken() && slices.ContainsFunc(d.unanswered, func(route mirror.Key) bool { return route.Name == name })
}

// answerQueries goes past the node's driver, since the node never sees the note.
func (l *leadership) answerQueries(to routequery.Asker, answers *slimcppb.RouteAnswers) {
	command := note.Attach(&controllerpb.ConfigurationCommand{}, &slimcppb.SidecarNote{RouteAnswers: answers})
	call := southbound.Call{NodeID: to.NodeID, Session: to.Session, Term: l.term, Command: command, Timeout: routeAnswerTimeout}
	l.Nodes.Call(call, func(southbound.Answer) {})
}
