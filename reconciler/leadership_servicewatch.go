package reconciler

import (
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// serviceWatchDelay is how long changes of a watched service are batched before a node's timer fires.
const serviceWatchDelay = time.Second

// serviceWatch fires a node's timer when a service that is watched for that node changes. An unwanted
// route that the node may still have can take messages from an instance of the service that is new or
// has moved. The node need not forward that instance's name, so nothing else would wake its driver.
type serviceWatch struct {
	// timerToFire is the timer that fires.
	timerToFire timerKind

	mu sync.Mutex
	// servicesByNode has the watched services of each node, by node id.
	servicesByNode map[string]map[string]bool
}

func newServiceWatch(kind timerKind) *serviceWatch {
	return &serviceWatch{timerToFire: kind, servicesByNode: map[string]map[string]bool{}}
}

// add watches services for a node. A watch ends when its service changes.
func (w *serviceWatch) add(nodeID string, services ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.servicesByNode[nodeID] == nil {
		w.servicesByNode[nodeID] = map[string]bool{}
	}
	for _, service := range services {
		w.servicesByNode[nodeID][service] = true
	}
}

// has reports whether a service is still watched for a node. If so, the service has not changed since
// the watch began.
func (w *serviceWatch) has(nodeID, service string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.servicesByNode[nodeID][service]
}

// remove ends a node's watches of some services.
func (w *serviceWatch) remove(nodeID string, services ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, service := range services {
		delete(w.servicesByNode[nodeID], service)
	}
}

// forget ends all watches of a node.
func (w *serviceWatch) forget(nodeID string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.servicesByNode, nodeID)
}

// popDue ends the watches of changed services, and returns the timers of their nodes.
func (w *serviceWatch) popDue(view *fsm.View, changes fsm.Changes) (due []timer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.servicesByNode) == 0 {
		return nil
	}
	changed := make([]string, 0, len(changes.Services)+len(changes.Names))
	for _, name := range changes.Services {
		changed = append(changed, fsm.ServiceOf(name))
	}
	for _, change := range changes.Names {
		changed = append(changed, fsm.ServiceOf(change.Name))
	}
	for id, services := range w.servicesByNode {
		watched := len(services)
		for _, service := range changed {
			delete(services, service)
		}
		if len(services) < watched {
			due = append(due, timerKey(w.timerToFire, id))
		}
		if _, known := view.Node(id); !known || len(services) == 0 {
			delete(w.servicesByNode, id)
		}
	}
	return due
}

// watchServices watches the services of names for a node, so that the watch's timer fires when one
// of them changes after view.
func (l *leadership) watchServices(watch *serviceWatch, nodeID string, view *fsm.View, names []fsm.NameKey) {
	if len(names) == 0 {
		return
	}
	services := make([]string, len(names))
	for i, name := range names {
		services[i] = fsm.ServiceOf(name.Name())
	}
	watch.add(nodeID, services...)
	if l.routingChangeIndex.Load() > view.Index() { // A service may have changed before its watch began.
		watch.remove(nodeID, services...)
		l.timers.AddAfter(timerKey(watch.timerToFire, nodeID), serviceWatchDelay)
	}
}

// followServices fires the timers of the nodes that watch a changed service.
func (l *leadership) followServices(view *fsm.View, changes fsm.Changes) {
	for _, watch := range []*serviceWatch{l.harmlessRouteWatch, l.unprovenDeletionWatch} {
		for _, due := range watch.popDue(view, changes) {
			l.timers.AddAfter(due, serviceWatchDelay)
		}
	}
}
