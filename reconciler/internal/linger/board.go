package linger

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

const (
	// ReturnTime is how long the announcement of a client that has returned may take to get into the log.
	ReturnTime = 500 * time.Millisecond
	// maxLinger bounds the wait for the hubs. It outlasts a long route list, during which a node takes no command.
	maxLinger = 3 * time.Second
	// maxNames bounds the withdrawals on the board. The routes of further ones are deleted at once.
	maxNames = 2048
)

// Board has the recent withdrawals of one leadership. Its methods may be called with a driver's lock held. Create it
// with New.
type Board struct {
	wake func(nodeID string)

	mu          sync.Mutex
	withdrawals map[fsm.NameKey]*withdrawal
	// owed has the withdrawals whose route a hub has yet to delete, by the hub's node id.
	owed map[string][]*withdrawal
	// waiting has the ids of the nodes that are woken when a wait ends early.
	waiting map[string]struct{}
	// prunedAt is when expired withdrawals were last removed.
	prunedAt time.Time
}

// withdrawal is that of a name's last announcer.
type withdrawal struct {
	name     fsm.NameKey
	revision uint64
	// hubs counts the hubs that have yet to delete their route.
	hubs int
	// earliest and latest bound the time at which the other nodes delete theirs.
	earliest, latest time.Time
}

// end returns when the routes stop lingering, unless a hub answers first.
func (w *withdrawal) end() time.Time {
	if w.hubs > 0 {
		return w.latest
	}
	return w.earliest
}

// New returns an empty board. It calls wake, which must not block, for a node whose routes may go earlier than
// Lookup has said.
func New(wake func(nodeID string)) *Board {
	return &Board{wake: wake, withdrawals: map[fsm.NameKey]*withdrawal{}, owed: map[string][]*withdrawal{}, waiting: map[string]struct{}{}}
}

// Options say what the board needs to know of a withdrawn name.
type Options struct {
	// Forwarders returns the ids of the nodes that have routed it before these changes.
	Forwarders func(fsm.Name) []string
	// IsChannel reports whether it is a channel's name. Such routes never linger, since they take other calls.
	IsChannel func(fsm.Name) bool
}

// Follow takes a batch of changes. Call it when the drivers have been marked for them, and before they get the view:
// a driver with the view before would otherwise delete the route of a name that is back.
func (b *Board) Follow(changes fsm.Changes, view *fsm.View, options Options) {
	if view.ActiveSchema() < fsm.RouteWaitSchema {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.prune()
	switch {
	case changes.All:
		b.clear()
		b.inherit(view, options)
	case changes.Trees: // The nodes of a failover wait for each other's confirmations, which a lingering route delays.
		b.clear()
	default:
		for _, change := range changes.Names {
			b.followName(view, change.Name, options)
		}
	}
}

func (b *Board) followName(view *fsm.View, name fsm.Name, options Options) {
	if record, isAnnounced := view.NameRecord(name); isAnnounced {
		if b.withdrawals[record.Key] != nil {
			delete(b.withdrawals, record.Key)
			b.wakeAll()
		}
	} else if tombstone, ok := view.LastTombstone(name); ok && !options.IsChannel(name) {
		b.add(view, tombstone, options.Forwarders(name))
	}
}

// inherit adds the withdrawals that an earlier leader has not finished.
func (b *Board) inherit(view *fsm.View, options Options) {
	for tombstone := range view.Tombstones() {
		if _, isAnnounced := view.NameRecord(tombstone.Name); isAnnounced || options.IsChannel(tombstone.Name) {
			continue
		}
		var nodeIDs []string
		for _, node := range view.AwaitedBy(tombstone) {
			nodeIDs = append(nodeIDs, node.ID)
		}
		if b.add(view, tombstone, nodeIDs); len(b.withdrawals) == maxNames {
			return
		}
	}
}

// add puts a withdrawal on the board, if a sidecar could hold up its client's next request.
func (b *Board) add(view *fsm.View, tombstone *fsm.Tombstone, forwarders []string) {
	if len(forwarders) == 0 || len(b.withdrawals) == maxNames {
		return
	}
	now := time.Now()
	w := &withdrawal{name: view.NameKey(tombstone.Name), revision: tombstone.Revision, latest: now.Add(maxLinger)}
	for _, id := range forwarders {
		if isHub(view, id) {
			w.hubs++
			b.owed[id] = append(b.owed[id], w)
		}
	}
	// The hub of a client's own node has no route to delete. It asks about the new announcement, but the query does
	// not pass the log, and may be confirmed for the old one. The new one is then about to be committed.
	if isHub(view, tombstone.Announcer.NodeID) {
		w.earliest = now.Add(ReturnTime)
	}
	if w.end().After(now) {
		b.withdrawals[w.name] = w
	}
}

// isHub reports whether a node has a sidecar, accepts a link, and can be expected to answer.
func isHub(view *fsm.View, nodeID string) bool {
	node, ok := view.Node(nodeID)
	if !ok || !node.HasSidecar() {
		return false
	}
	mayAnswer := node.Connected() && !node.Silent && node.Aside.State != fsm.Unreachable
	if _, isDialable := node.ExternalDetail(); !mayAnswer || !isDialable {
		return false
	}
	for link := range view.LinksOf(nodeID) {
		if link.DestNode == nodeID && link.Live() {
			return true
		}
	}
	return false
}

// Withdrawal is what a driver needs to know of one.
type Withdrawal struct {
	// Revision is its index in the log. A node whose route lingers must not confirm that index.
	Revision uint64
	// Left is how long the routes linger at most. It is positive.
	Left time.Duration
}

// Lookup returns the withdrawal of a name whose routes linger.
func (b *Board) Lookup(name fsm.NameKey) (Withdrawal, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	w := b.withdrawals[name]
	if w == nil {
		return Withdrawal{}, false
	}
	left := time.Until(w.end())
	return Withdrawal{Revision: w.revision, Left: left}, left > 0
}

// Watch has a node woken once, when some routes stop lingering early. Call Lookup afterwards.
func (b *Board) Watch(nodeID string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting[nodeID] = struct{}{}
}

// OnCompared says that a node has compared its routes with the view of an index. stillRoutes reports whether the
// node has a route of a name over a link that it has accepted.
func (b *Board) OnCompared(nodeID string, index uint64, stillRoutes func(fsm.NameKey) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.owed[nodeID]) == 0 {
		return
	}
	isAnyOver := false
	b.owed[nodeID] = slices.DeleteFunc(b.owed[nodeID], func(w *withdrawal) bool {
		if w.revision > index || stillRoutes(w.name) {
			return false
		}
		w.hubs--
		isAnyOver = isAnyOver || w.hubs == 0
		return true
	})
	if isAnyOver {
		b.wakeAll()
	}
}

func (b *Board) wakeAll() {
	for id := range b.waiting {
		b.wake(id)
	}
	clear(b.waiting)
}

func (b *Board) clear() {
	clear(b.withdrawals)
	clear(b.owed)
	b.wakeAll()
}

// prune removes the withdrawals that are over, at most once in ReturnTime.
func (b *Board) prune() {
	now := time.Now()
	if now.Sub(b.prunedAt) < ReturnTime {
		return
	}
	b.prunedAt = now
	maps.DeleteFunc(b.withdrawals, func(_ fsm.NameKey, w *withdrawal) bool { return !w.end().After(now) })
	for id, owed := range b.owed {
		b.owed[id] = slices.DeleteFunc(owed, func(w *withdrawal) bool { return b.withdrawals[w.name] != w })
		if len(b.owed[id]) == 0 {
			delete(b.owed, id)
		}
	}
}
