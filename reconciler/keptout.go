package reconciler

import (
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// roomPause is the time between two looks whether there is room for names that a limit has kept out.
const roomPause = 2 * time.Second

// keptOut is the queue of the nodes that have names which a limit has kept out (protocol A12). A node
// announces a name once, so only its list can bring the name in. The room may come from anywhere:
// another node's application ends, a node departs, or the limit rises.
type keptOut struct {
	// lookLater has admit called after roomPause.
	lookLater func()

	mu    sync.Mutex
	order []string       // of node ids, the longest wait first
	names map[string]int // how many names a node is known to have outside
}

// add notes that more names of a node were kept out.
func (k *keptOut) add(nodeID string, names int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.names[nodeID] == 0 {
		k.order = append(k.order, nodeID)
		k.lookLater()
	}
	k.names[nodeID] += names
}

// follow takes a batch of changes. A new leader does not know whose names were kept out before it,
// so it suspects every node that is at a limit, or near that of the memory.
func (k *keptOut) follow(changes fsm.Changes, view *fsm.View) {
	for _, id := range changes.KeptOut {
		k.add(id, 1)
	}
	if !changes.All {
		return
	}
	for node := range view.Nodes() {
		if room, limit := view.NameRoom(node, 1+view.NameCount()/100); room == 0 || limit == fsm.LimitMemory {
			k.add(node.ID, 1)
		}
	}
}

// admit takes those nodes from the queue whose lists are to be read now. Room for one name goes to
// one node, or a full fleet would read all its lists for each application that ends.
func (k *keptOut) admit(view *fsm.View) (admitted []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	promised := 0
	k.order = slices.DeleteFunc(k.order, func(id string) bool {
		// A node without a session repeats its names when it returns.
		if node, ok := view.Node(id); ok && node.Connected() {
			room, _ := view.NameRoom(node, promised+k.names[id])
			if room <= promised {
				return false
			}
			admitted, promised = append(admitted, id), room
		}
		delete(k.names, id)
		return true
	})
	if len(k.order) > 0 {
		k.lookLater()
	}
	return admitted
}
