package reconciler

import (
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// capacityPollInterval is the time between two checks whether names that were refused at a limit fit
// into the state now.
const capacityPollInterval = 2 * time.Second

// overLimitQueue is the queue of the nodes that have announced names which the state refused because a
// limit was reached (protocol A12). A node announces a name only once, so its route list must be read
// to store the name later. The capacity may come from anywhere: another node's application ends, a node
// departs, or the limit rises.
type overLimitQueue struct {
	// scheduleCapacityCheck schedules a call of popNodesThatFit after capacityPollInterval.
	scheduleCapacityCheck func()

	mu            sync.Mutex
	nodeIDs       []string                // the node that has waited longest comes first
	refusedByNode map[string]refusedNames // by node id
}

// refusedNames is how many names of a node are known to have been refused at a limit, as of a log index.
type refusedNames struct {
	count     int
	asOfIndex uint64
}

// add records that one more name of a node was refused at a limit.
func (k *overLimitQueue) add(nodeID string, index uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.put(nodeID, refusedNames{k.refusedByNode[nodeID].count + 1, index})
}

// setFromList sets how many names of a node are over a limit, from a route list that was requested at a
// log index. A list shows all such names, so it replaces the old count. If another name was refused
// since the request, the larger count stays.
func (k *overLimitQueue) setFromList(nodeID string, count int, requestIndex uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	known, queued := k.refusedByNode[nodeID]
	if known.asOfIndex > requestIndex {
		count = max(count, known.count)
	}
	if queued || count > 0 {
		k.put(nodeID, refusedNames{count, max(requestIndex, known.asOfIndex)})
	}
}

// put stores how many names of a node were refused, and queues the node unless it is queued already.
// k.mu is held.
func (k *overLimitQueue) put(nodeID string, names refusedNames) {
	if _, queued := k.refusedByNode[nodeID]; !queued {
		k.nodeIDs = append(k.nodeIDs, nodeID)
		k.scheduleCapacityCheck()
	}
	k.refusedByNode[nodeID] = names
}

// follow queues the nodes whose names were refused at a limit in a batch of state changes. A new leader
// does not know whose names were refused before, so it queues every node that is at a limit, or near
// the memory limit.
func (k *overLimitQueue) follow(changes fsm.Changes, view *fsm.View) {
	for _, id := range changes.KeptOut {
		k.add(id, view.Index())
	}
	if !changes.All {
		return
	}
	for node := range view.Nodes() {
		if capacity, limit := view.NameCapacity(node, 1+view.NameCount()/100); capacity == 0 || limit == fsm.LimitMemory {
			k.add(node.ID, view.Index())
		}
	}
}

// popNodesThatFit removes and returns the nodes for whose refused names there is capacity now, so that
// their route lists are read. The capacity for a name is reserved for one node. Otherwise a fleet at
// its limit would read all route lists whenever one application ends.
func (k *overLimitQueue) popNodesThatFit(view *fsm.View) (admitted []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	reserved := nameReservations{byGroup: map[string]int{}}
	k.nodeIDs = slices.DeleteFunc(k.nodeIDs, func(id string) bool {
		// A node without a session is dropped from the queue: it announces its names again when it returns.
		if node, ok := view.Node(id); ok && node.Connected() && k.refusedByNode[id].count > 0 {
			if !reserved.reserve(view, node, k.refusedByNode[id].count) {
				return false
			}
			admitted = append(admitted, id)
		}
		delete(k.refusedByNode, id)
		return true
	})
	if len(k.nodeIDs) > 0 {
		k.scheduleCapacityCheck()
	}
	return admitted
}

// nameReservations counts the names for which capacity has been promised to nodes whose route lists are
// about to be read.
type nameReservations struct {
	total   int
	byGroup map[string]int
}

// reserve reserves capacity for up to names names of a node, and reports whether there was any. Earlier
// reservations are subtracted only if they fall under the node's tightest limit. At worst, the node's
// route list is then read in vain.
func (p *nameReservations) reserve(view *fsm.View, node *fsm.Node, names int) bool {
	capacity, limit := view.NameCapacity(node, p.total+names)
	shared := map[fsm.Limit]int{fsm.LimitMemory: p.total, fsm.LimitNamesPerGroup: p.byGroup[node.Group]}
	if capacity = min(names, capacity-shared[limit]); capacity <= 0 {
		return false
	}
	p.total += capacity
	p.byGroup[node.Group] += capacity
	return true
}
