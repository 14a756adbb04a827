package siblings

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"k8s.io/client-go/util/workqueue"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

const (
	// quietTime is how long a group is left to its failover after an event. Further events put the
	// look off, but not beyond longestWait after the first.
	quietTime   = 8 * time.Second
	longestWait = 20 * time.Second
	// againAfter is the time between two looks at a group that has a finding. A difference that
	// loses nothing yet is looked at as often, for followTime after an event: a move may end late.
	againAfter = 15 * time.Second
	followTime = 3 * time.Minute
	// If more than crowd nodes come or go within longestWait, sweeps look at their groups.
	crowd = 100
	// recently is how far a new leader looks back for nodes that left or returned.
	recently = time.Minute
	// workers bounds the groups that are looked at together.
	workers = 4
)

// Options are what a Watcher needs.
type Options struct {
	Store   *fsm.Store
	Call    func(southbound.Call, func(southbound.Answer))
	Propose func(context.Context, *slimcppb.Command) (fsm.Result, error)
	Term    uint64
	// AwaitRoom waits until the leader has memory for the whole route list of a node of a group, or the context ends.
	AwaitRoom func(ctx context.Context, group string) (leave func())
	// IsChannel reports whether the leader takes a name with its id for a channel's.
	IsChannel func(fsm.Name) bool
	// WasChannelOnOneNode reports whether an id is that of a channel which has had several members at one node.
	// That is weaker evidence than IsChannel has, and agents may use the name by now.
	WasChannelOnOneNode func(fsm.Name) bool
	// Period is the time in which sweeps read the routes of every node; 0: there are no sweeps.
	Period time.Duration
	// LongList is the number of names from which lists are too long to be read after every change.
	LongList int
	Logger   hclog.Logger
}

// Watcher decides when the groups are looked at, for one leadership.
type Watcher struct {
	options Options
	seed    uint64
	queue   workqueue.TypedInterface[string] // of groups that are due

	mu       sync.Mutex
	sessions map[string]member // of connected nodes
	groups   map[string]*group // with a connected node
	namesAt  uint64            // the index at which names last changed
	// comings counts the nodes that came or went since countedFrom. crowdedAt is when they last were a crowd.
	comings                int
	countedFrom, crowdedAt time.Time
}

// member is a connected node.
type member struct {
	group   string
	session fsm.SessionName
}

// group is what is remembered of a group between looks. Watcher.mu guards it.
type group struct {
	// sums has the last sums of each connected node, nil before its session's first list.
	sums  map[string]*balance
	timer *time.Timer // queues the group when it is due
	// peered is true once this leader has seen two connected nodes in the group.
	peered bool
	// due is when the next look begins, and firstEvent the oldest event that waits for it. Both
	// are zero if there is none.
	due, firstEvent       time.Time
	lastEvent, lastLookAt time.Time
	last                  outcome // of the last look
	// The next look takes place only if something has needed it, or if cutOff has a node that has not returned.
	needed bool
	cutOff map[string]bool
}

// New returns a Watcher that looks at nothing until Run.
func New(options Options) *Watcher {
	return &Watcher{
		options: options, seed: rand.Uint64() | 1, sessions: map[string]member{}, groups: map[string]*group{},
		queue: workqueue.NewTyped[string](),
	}
}

// Seed is the PeerSeed of the lists whose sums Listed takes.
func (w *Watcher) Seed() uint64 { return w.seed }

// Changed plans a look at the groups in which a node has come or gone, or a link has ended. In a
// small fleet every change of routes has all groups looked at.
func (w *Watcher) Changed(changes fsm.Changes, view *fsm.View) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if changes.All {
		for id := range w.sessions {
			w.followNode(id, view)
		}
		for node := range view.Nodes() {
			w.followNode(node.ID, view)
		}
		since, settled := view.Clock().Add(-recently), map[string]bool{}
		for node := range view.Nodes() {
			settled[node.Group] = settled[node.Group] || node.CreatedAt.Before(since)
		}
		for node := range view.Nodes() { // an earlier leader may not have got to its look
			switch {
			case node.SiblingFaults != nil, settled[node.Group] && node.CreatedAt.After(since):
				w.cameOrWent(node.Group, node.SiblingFaults != nil)
			case leftOrReturned(node, since):
				w.sessionChanged(node.Group, node, true, view)
			}
		}
	}
	for _, id := range changes.Nodes {
		_, wasConnected := w.sessions[id]
		name, changed := w.followNode(id, view)
		if node, ok := view.Node(id); changed && ok {
			w.sessionChanged(name, node, wasConnected, view)
		} else if changed {
			w.cameOrWent(name, false)
		}
	}
	for _, change := range changes.Links {
		w.followLink(change, view)
	}
	if changes.All || len(changes.Names) > 0 {
		w.namesAt = view.Index()
	}
	// A route that a node cannot get rid of looks right for as long as its sibling offers the name. Any
	// change may end that.
	routesChanged := changes.Trees || len(changes.Names)+len(changes.Services) > 0
	if w.isSmall(view) && (routesChanged || changes.All && w.mayOweLooks(view)) {
		for _, g := range w.groups {
			g.event()
		}
	}
}

// mayOweLooks reports whether a new leader looks at all groups, since names have changed just before the election.
// Without sweeps it always does, because nothing else would make up for a look that its predecessor has missed.
func (w *Watcher) mayOweLooks(view *fsm.View) bool {
	since := view.Clock().Add(-recently)
	for record := range view.Names() {
		if record.UpdatedAt.After(since) {
			return true
		}
	}
	for tombstone := range view.Tombstones() {
		if tombstone.RemovedAt.After(since) {
			return true
		}
	}
	return w.options.Period == 0
}

// RoutesEnded plans a look at a group in which a node has lost routes with their connection. A silent
// connection ends minutes after its link, and only then do stale routes to that node show.
func (w *Watcher) RoutesEnded(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if g := w.groups[name]; g != nil {
		g.event()
	}
}

// isSmall reports whether the lists of all nodes are cheap, or are read by no sweep. w.mu is held.
func (w *Watcher) isSmall(view *fsm.View) bool {
	return len(w.sessions) <= crowd && (view.NameCount() < w.options.LongList || w.options.Period == 0)
}

// followLink plans a look at both groups of a link that has ended or moved. A link that comes to
// stand matters only where it can turn a harmless difference into a loss. w.mu is held.
func (w *Watcher) followLink(change fsm.LinkChange, view *fsm.View) {
	link, _ := view.Link(change.LinkID)
	before, now := standingEnds(change.Before), standingEnds(link)
	if before == now {
		return
	}
	link = cmp.Or(link, change.Before)
	for _, name := range []string{link.SourceGroup, link.DestGroup} {
		if g := w.groups[name]; g != nil && (before != [2]string{} || g.last.differs) {
			g.event()
		}
	}
}

// standingEnds returns the nodes at the ends of a link, none unless it stands.
func standingEnds(link *fsm.Link) [2]string {
	if link == nil || link.Status != fsm.LinkApplied {
		return [2]string{}
	}
	return [2]string{link.SourceNode, link.DestNode}
}

// leftOrReturned reports whether a node has lost a session since some time of the state's clock.
func leftOrReturned(node *fsm.Node, since time.Time) bool {
	if session, ok := node.CommandSession(); ok {
		return session.RegisteredAt.After(since) && session.RegisteredAt.After(node.CreatedAt)
	}
	return node.LastSession.At.After(since)
}

// followNode notes whether a node has another session, or none, and returns its group. w.mu is held.
func (w *Watcher) followNode(id string, view *fsm.View) (name string, changed bool) {
	var now member
	node, ok := view.Node(id)
	if ok && node.Group != "" && node.Connected() {
		session, _ := node.CommandSession()
		now = member{node.Group, session.Name}
	}
	before := w.sessions[id]
	if now == before {
		return "", false
	}
	name = max(now.group, before.group) // they are the same, or one is empty
	g := w.groups[name]
	if g == nil {
		g = &group{sums: map[string]*balance{}, cutOff: map[string]bool{}}
		g.timer = time.AfterFunc(quietTime, func() { w.queue.Add(name) })
		w.groups[name] = g
	}
	w.sessions[id], g.sums[id] = now, nil
	if now.group == "" {
		delete(w.sessions, id)
		delete(g.sums, id)
	}
	if g.peered = g.peered || len(g.sums) > 1; len(g.sums) == 0 {
		delete(w.groups, name)
	}
	return name, true
}

// sessionChanged plans a look at the group of a node, unless only its sidecar has moved to another replica.
// Neither the node nor its peers notice that, and all sidecars of a lost replica move at once. A node that
// is cut off may be on such a move, so its look is called off if it returns in time. w.mu is held.
func (w *Watcher) sessionChanged(name string, node *fsm.Node, wasConnected bool, view *fsm.View) {
	session, connected := node.CommandSession()
	switch g := w.groups[name]; {
	case g == nil || node.SiblingFaults != nil || w.isSmall(view):
	case !connected && node.HasSidecar() && node.State == fsm.NodePresent:
		g.cutOff[node.ID] = true
		g.postpone()
		return
	case session.Continued && !session.Resumed && (wasConnected || g.cutOff[node.ID]):
		delete(g.cutOff, node.ID)
		return
	}
	w.cameOrWent(name, node.SiblingFaults != nil)
}

// cameOrWent plans a look at the group of a node, which may have a finding. w.mu is held.
func (w *Watcher) cameOrWent(name string, reported bool) {
	if time.Since(w.countedFrom) > longestWait {
		w.comings, w.countedFrom = 0, time.Now()
	}
	if w.comings++; w.comings > crowd && w.options.Period > 0 {
		w.crowdedAt = time.Now()
	}
	if g := w.groups[name]; g != nil {
		g.last.reported = g.last.reported || reported
		g.event()
	}
}

// event plans a look for when the group has come to rest.
func (g *group) event() {
	g.needed = true
	g.postpone()
}

func (g *group) postpone() {
	now := time.Now()
	if g.firstEvent.IsZero() {
		g.firstEvent = now
	}
	g.lastEvent, g.due = now, now.Add(min(quietTime, longestWait-now.Sub(g.firstEvent)))
	g.timer.Reset(time.Until(g.due))
}

// plan makes a look begin after a wait, unless one is due earlier.
func (g *group) plan(wait time.Duration) {
	g.needed = true
	if due := time.Now().Add(wait); g.due.IsZero() || due.Before(g.due) {
		g.due = due
		g.timer.Reset(wait)
	}
}

// Listed takes the sums of a list that was read anyway, so that an idle group costs no list of its
// own. The sums of siblings are minutes apart, and differ whenever a name came or went in between.
// So a difference only leads to a look, once in a Period or a quietTime at most, whichever is longer.
func (w *Watcher) Listed(nodeID string, sums *slimcppb.PeerSums) {
	w.mu.Lock()
	defer w.mu.Unlock()
	name := w.sessions[nodeID].group
	g := w.groups[name]
	if g == nil || sums == nil {
		return
	}
	g.sums[nodeID] = balanceOf(w.seed, name, nodeID, sums)
	if len(unbalanced(g.sums)) > 0 {
		g.plan(max(quietTime, time.Until(g.lastLookAt.Add(w.options.Period))))
	}
}

// Run looks at the groups that are due until the context ends.
func (w *Watcher) Run(ctx context.Context) {
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			for name, over := w.queue.Get(); !over; name, over = w.queue.Get() {
				if g, last, ok := w.begin(name); ok {
					w.end(g, (&look{Options: w.options, seed: w.seed, group: name}).run(ctx, last))
				}
				w.queue.Done(name)
			}
		})
	}
	<-ctx.Done()
	w.queue.ShutDown()
	running.Wait()
}

// begin reports whether a group is to be looked at now, and returns the outcome of its last look.
func (w *Watcher) begin(name string) (g *group, last outcome, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if g = w.groups[name]; g == nil || g.due.IsZero() || time.Now().Before(g.due) {
		return nil, last, false
	}
	if !g.needed && len(g.cutOff) == 0 {
		g.due, g.firstEvent = time.Time{}, time.Time{}
		return nil, last, false
	}
	g.needed = false
	clear(g.cutOff)
	crowded := !g.firstEvent.IsZero() && g.firstEvent.Before(w.crowdedAt.Add(quietTime))
	if !g.firstEvent.IsZero() || w.namesAt > g.last.index {
		g.last.fingerprint = 0 // the same lists may mean something else now
	}
	if crowded { // its lists so far were read in the middle of its start
		for id := range g.sums {
			g.sums[id] = nil
		}
	}
	g.due, g.firstEvent = time.Time{}, time.Time{}
	if !crowded && time.Since(g.lastEvent) < quietTime { // The lists may not show the last event yet.
		g.plan(againAfter)
	}
	view := w.options.Store.View()
	record, _ := view.Group(name)
	hasSeveralNodes := record != nil && record.Nodes > 1
	mayHaveFault := hasSeveralNodes || w.mayRouteToPeers(g, view)
	return g, g.last, g.last.reported || !crowded && mayHaveFault
}

// mayRouteToPeers reports whether a node of a group may have a route to a peer. Only its list can rule that out, since
// a node keeps such a route after the peer's record is gone. In a large fleet the first list is left to the node's
// driver, which passes it to Listed. w.mu is held.
func (w *Watcher) mayRouteToPeers(g *group, view *fsm.View) bool {
	for _, sums := range g.sums {
		if sums == nil && w.isSmall(view) || sums != nil && sums.heard != 0 {
			return true
		}
	}
	return g.peered
}

// end keeps the outcome of a look, and plans the next one.
func (w *Watcher) end(g *group, result outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, sums := range result.sums {
		if _, connected := g.sums[id]; connected {
			g.sums[id] = sums
		}
	}
	result.sums, result.reported = nil, result.reported || g.last.reported && !g.firstEvent.IsZero()
	g.last, g.lastLookAt = result, time.Now()
	if result.reported || (result.differs || result.incomplete) && time.Since(g.lastEvent) < followTime {
		g.plan(againAfter)
	}
}
