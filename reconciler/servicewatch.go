package reconciler

import (
	"slices"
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

// add watches the services of some names for a node, until its timer fires.
func (w *serviceWatch) add(nodeID string, names []fsm.NameKey) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.services[nodeID] == nil {
		w.services[nodeID] = map[string]bool{}
	}
	for _, name := range names {
		w.services[nodeID][fsm.ServiceOf(name.Name())] = true
	}
}

// forget ends all watches of a node.
func (w *serviceWatch) forget(nodeID string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.services, nodeID)
}

// takeDue returns the timers of the nodes that watch a changed service or are gone, and ends their watches.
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
		_, known := view.Node(id)
		if !known || slices.ContainsFunc(changed, func(service string) bool { return services[service] }) {
			due = append(due, timerKey(w.kind, id))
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
	watch.add(d.id, names)
	if d.l.changedAt.Load() > view.Index() { // That change may have come before the watch.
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
