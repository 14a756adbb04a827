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
	order []string           // of node ids, the longest wait first
	names map[string]outside // by node id
}

// outside is how many names of a node are known to be kept out, as of an index of the log.
type outside struct {
	count int
	index uint64
}

// add notes that one more name of a node was kept out.
func (k *keptOut) add(nodeID string, index uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.put(nodeID, outside{k.names[nodeID].count + 1, index})
}

// listed takes the count from a list that was asked for at an index. A list shows all names that are
// outside, so it replaces the count, unless a name was kept out since.
func (k *keptOut) listed(nodeID string, count int, asked uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	known, queued := k.names[nodeID]
	if known.index > asked {
		count = max(count, known.count)
	}
	if queued || count > 0 {
		k.put(nodeID, outside{count, max(asked, known.index)})
	}
}

// put leaves a node its place in the queue. k.mu is held.
func (k *keptOut) put(nodeID string, names outside) {
	if _, queued := k.names[nodeID]; !queued {
		k.order = append(k.order, nodeID)
		k.lookLater()
	}
	k.names[nodeID] = names
}

// follow takes a batch of changes. A new leader does not know whose names were kept out before it,
// so it suspects every node that is at a limit, or near that of the memory.
func (k *keptOut) follow(changes fsm.Changes, view *fsm.View) {
	for _, id := range changes.KeptOut {
		k.add(id, view.Index())
	}
	if !changes.All {
		return
	}
	for node := range view.Nodes() {
		if room, limit := view.NameRoom(node, 1+view.NameCount()/100); room == 0 || limit == fsm.LimitMemory {
			k.add(node.ID, view.Index())
		}
	}
}

// admit takes those nodes from the queue whose lists are to be read now. Room for one name goes to
// one node, or a full fleet would read all its lists for each application that ends.
func (k *keptOut) admit(view *fsm.View) (admitted []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	promised := promises{byGroup: map[string]int{}}
	k.order = slices.DeleteFunc(k.order, func(id string) bool {
		// A node without a session repeats its names when it returns.
		if node, ok := view.Node(id); ok && node.Connected() && k.names[id].count > 0 {
			if !promised.claim(view, node, k.names[id].count) {
				return false
			}
			admitted = append(admitted, id)
		}
		delete(k.names, id)
		return true
	})
	if len(k.order) > 0 {
		k.lookLater()
	}
	return admitted
}

// promises are the room that admitted nodes are about to fill.
type promises struct {
	total   int
	byGroup map[string]int
}

// claim promises a node room for some of its names, and reports whether there is any. Earlier promises
// count only if they share the node's tightest limit. At worst, a list is then read in vain.
func (p *promises) claim(view *fsm.View, node *fsm.Node, names int) bool {
	room, limit := view.NameRoom(node, p.total+names)
	shared := map[fsm.Limit]int{fsm.LimitMemory: p.total, fsm.LimitNamesPerGroup: p.byGroup[node.Group]}
	if room = min(names, room-shared[limit]); room <= 0 {
		return false
	}
	p.total += room
	p.byGroup[node.Group] += room
	return true
}
