package reconciler

import (
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// serviceWatchDelay is how long changes of a watched service gather before a node's timer fires.
const serviceWatchDelay = time.Second

// serviceWatch fires a timer of a node when one of some services changes. An unwanted route that a node
// may still have can mislead an instance of its service that is new or has another path. The node need not
// forward that instance's name, so nothing else would wake its driver.
type serviceWatch struct {
	// kind is the timer that fires.
	kind timerKind

	mu sync.Mutex
	// services has the watched services of each node, by node id.
	services map[string]map[string]bool
}

func newServiceWatch(kind timerKind) *serviceWatch {
	return &serviceWatch{kind: kind, services: map[string]map[string]bool{}}
}

// add watches services for a node. A watch ends when its service changes.
func (w *serviceWatch) add(nodeID string, services ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.services[nodeID] == nil {
		w.services[nodeID] = map[string]bool{}
	}
	for _, service := range services {
		w.services[nodeID][service] = true
	}
}

// has reports whether a node watches a service, which has therefore not changed since add.
func (w *serviceWatch) has(nodeID, service string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.services[nodeID][service]
}

// remove ends a node's watches of some services.
func (w *serviceWatch) remove(nodeID string, services ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, service := range services {
		delete(w.services[nodeID], service)
	}
}

// forget ends all watches of a node.
func (w *serviceWatch) forget(nodeID string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.services, nodeID)
}

// takeDue ends the watches of changed services, and returns the timers of their nodes.
func (w *serviceWatch) takeDue(view *fsm.View, changes fsm.Changes) (due []timer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.services) == 0 {
		return nil
	}
	changed := make([]string, 0, len(changes.Services)+len(changes.Names))
	for _, name := range changes.Services {
		changed = append(changed, fsm.ServiceOf(name))
	}
	for _, change := range changes.Names {
		changed = append(changed, fsm.ServiceOf(change.Name))
	}
	for id, services := range w.services {
		watched := len(services)
		for _, service := range changed {
			delete(services, service)
		}
		if len(services) < watched {
			due = append(due, timerKey(w.kind, id))
		}
		if _, known := view.Node(id); !known || len(services) == 0 {
			delete(w.services, id)
		}
	}
	return due
}

// watchServices has a watch's timer fire for this node when the service of one of some names differs from a view.
func (d *routeDriver) watchServices(watch *serviceWatch, view *fsm.View, names []fsm.NameKey) {
	if len(names) == 0 {
		return
	}
	services := make([]string, len(names))
	for i, name := range names {
		services[i] = fsm.ServiceOf(name.Name())
	}
	watch.add(d.id, services...)
	if d.l.changedAt.Load() > view.Index() { // One of them may have changed before its watch began.
		watch.remove(d.id, services...)
		d.after(watch.kind, serviceWatchDelay)
	}
}

// followServices fires the timers of the nodes that watch a changed service.
func (l *leadership) followServices(view *fsm.View, changes fsm.Changes) {
	for _, watch := range []*serviceWatch{l.harmless, l.unproven} {
		for _, due := range watch.takeDue(view, changes) {
			l.timers.AddAfter(due, serviceWatchDelay)
		}
	}
}
