package siblings

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"k8s.io/client-go/util/workqueue"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

const (
	// quietTime is how long the check of a group's routes between siblings waits after an event, so
	// that a failover can finish. Further events delay the check, but not beyond longestWait after the
	// first.
	quietTime   = 8 * time.Second
	longestWait = 20 * time.Second
	// repollInterval is the time between two polls of a group that has a finding. A group whose routes
	// differ without losing messages is polled as often for repollWindow after an event, since a route
	// may still be moving.
	repollInterval = 15 * time.Second
	repollWindow   = 3 * time.Minute
	// If more than churnThreshold nodes come or go within longestWait, their groups are not polled for
	// that. The periodic sweeps check them instead.
	churnThreshold = 100
	// electionLookback is how far a new leader looks back for nodes that left or returned.
	electionLookback = time.Minute
	// workers bounds the groups that are polled at the same time.
	workers = 4
)

// Options are what a Watcher needs.
type Options struct {
	Store   *fsm.Store
	Call    func(southbound.Call, func(southbound.Answer))
	Propose func(context.Context, *slimcppb.Command) (fsm.Result, error)
	Term    uint64
	// AwaitQuota waits until the leader has memory for the whole route list of a node of a group, or the context ends.
	AwaitQuota func(ctx context.Context, group string) (release func())
	// IsChannel reports whether the leader treats a name with its id as a channel's.
	IsChannel func(fsm.Name) bool
	// WasChannelOnOneNode reports whether a name belongs to a channel that has had several members at
	// one node. That is less certain than IsChannel, and an ordinary application may use the name by
	// now.
	WasChannelOnOneNode func(fsm.Name) bool
	// SweepPeriod is the time in which sweeps read the routes of every node; 0: there are no sweeps.
	SweepPeriod time.Duration
	// LongListNames is the number of names from which route lists are too long to be read after every change.
	LongListNames int
	Logger        hclog.Logger
}

// Watcher decides when each group is polled, that is, checked for wrong routes between its nodes. It
// serves one leadership.
type Watcher struct {
	options      Options
	checksumSeed uint64
	dueGroups    workqueue.TypedInterface[string]

	mu                sync.Mutex
	sessions          map[string]member      // the group and session of each connected node, by node id
	groups            map[string]*groupState // the groups with a connected node, by name
	namesChangedIndex uint64                 // the index at which names last changed
	// churnCount counts the nodes that came or went since churnCountedSince. highChurnAt is when it
	// last exceeded churnThreshold.
	churnCount                     int
	churnCountedSince, highChurnAt time.Time
}

// member is a connected node.
type member struct {
	group   string
	session fsm.SessionName
}

// groupState has a group's timers and last checksums between two checks of the routes between its
// nodes. Watcher.mu guards it.
type groupState struct {
	// checksumsByNode has the checksums of each connected node's last route list. An entry is nil
	// before the first list of the node's session.
	checksumsByNode map[string]*peerChecksums
	timer           *time.Timer // queues the group when it is due
	// hasHadPeers is true once this leader has seen two connected nodes in the group.
	hasHadPeers bool
	// pollDueAt is when the next poll begins, and firstEventAt is the time of the oldest event that waits
	// for it. Both are zero if there is none.
	pollDueAt, firstEventAt time.Time
	lastEventAt, lastPollAt time.Time
	lastResult              pollResult // the result of the last poll
	// The next poll runs only if pollNeeded is true, or if a node in cutOffNodes has not returned.
	pollNeeded  bool
	cutOffNodes map[string]bool
	// nodesWithPinnedText have listed a name with the pin's suffix since the last poll began.
	nodesWithPinnedText []string
}

// New returns a Watcher that polls nothing until Run.
func New(options Options) *Watcher {
	return &Watcher{
		options: options, checksumSeed: rand.Uint64() | 1, sessions: map[string]member{}, groups: map[string]*groupState{},
		dueGroups: workqueue.NewTyped[string](),
	}
}

// ChecksumSeed returns the seed that a request for a route list must carry as PeerSeed, so that
// OnRoutesListed can use the checksums in the answer.
func (w *Watcher) ChecksumSeed() uint64 { return w.checksumSeed }

// Follow schedules a poll of the groups in which a node has come or gone, or a link has ended. In a
// small fleet every change of routes schedules a poll of all groups.
func (w *Watcher) Follow(changes fsm.Changes, view *fsm.View) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if changes.All {
		for id := range w.sessions {
			w.recordSession(id, view)
		}
		for node := range view.Nodes() {
			w.recordSession(node.ID, view)
		}
		since, settled := view.Clock().Add(-electionLookback), map[string]bool{}
		for node := range view.Nodes() {
			settled[node.Group] = settled[node.Group] || node.CreatedAt.Before(since)
		}
		for node := range view.Nodes() { // poll the groups with a finding or a recent change of nodes, since the earlier leader may not have
			switch {
			case node.SiblingFaults != nil, settled[node.Group] && node.CreatedAt.After(since):
				w.onMembershipChanged(node.Group, node.SiblingFaults != nil)
			case leftOrReturned(node, since):
				w.onSessionChanged(node.Group, node, true, view)
			}
		}
	}
	for _, id := range changes.Nodes {
		_, wasConnected := w.sessions[id]
		name, changed := w.recordSession(id, view)
		if node, ok := view.Node(id); changed && ok {
			w.onSessionChanged(name, node, wasConnected, view)
		} else if changed {
			w.onMembershipChanged(name, false)
		}
	}
	for _, change := range changes.Links {
		w.followLink(change, view)
	}
	if changes.All || len(changes.Names) > 0 {
		w.namesChangedIndex = view.Index()
	}
	// Any change of routes can reveal a fault: a route that a node will never drop looks correct for as
	// long as the sibling that it leads to still offers the name.
	routesChanged := changes.Trees || len(changes.Names)+len(changes.Services) > 0
	if w.isSmallFleet(view) && (routesChanged || changes.All && w.mayHaveMissedPolls(view)) {
		for _, g := range w.groups {
			g.pollWhenQuiet()
		}
	}
}

// mayHaveMissedPolls reports whether a new leader must poll all groups, because names changed shortly
// before the election. Without sweeps it is always true, since nothing else would make up for a poll
// that the previous leader has missed.
func (w *Watcher) mayHaveMissedPolls(view *fsm.View) bool {
	since := view.Clock().Add(-electionLookback)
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
	return w.options.SweepPeriod == 0
}

// OnRoutesLost schedules a poll of a group in which a node has lost routes with their connection. A
// silent connection ends minutes after its link, and only then do stale routes to that node show.
func (w *Watcher) OnRoutesLost(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if g := w.groups[name]; g != nil {
		g.pollWhenQuiet()
	}
}

// isSmallFleet reports whether all groups can be polled after every change of routes. For that the
// fleet must have few nodes, and either short route lists or no sweeps. w.mu is held.
func (w *Watcher) isSmallFleet(view *fsm.View) bool {
	return len(w.sessions) <= churnThreshold && (view.NameCount() < w.options.LongListNames || w.options.SweepPeriod == 0)
}

// followLink schedules a poll of both groups of a link that has ended or moved. A link that comes up
// causes a poll only if the group's routes already differ, since that harmless difference may now lose
// messages. w.mu is held.
func (w *Watcher) followLink(change fsm.LinkChange, view *fsm.View) {
	link, _ := view.Link(change.LinkID)
	before, now := endsIfUp(change.Before), endsIfUp(link)
	if before == now {
		return
	}
	link = cmp.Or(link, change.Before)
	for _, name := range []string{link.SourceGroup, link.DestGroup} {
		if g := w.groups[name]; g != nil && (before != [2]string{} || g.lastResult.checksumsDiffer) {
			g.pollWhenQuiet()
		}
	}
}

// endsIfUp returns the ids of the nodes at the ends of a link, or two empty ids unless the link is up.
func endsIfUp(link *fsm.Link) [2]string {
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

// recordSession records a node's present session. If that has changed, it returns the node's group and
// true. w.mu is held.
func (w *Watcher) recordSession(id string, view *fsm.View) (name string, changed bool) {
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
	name = max(now.group, before.group) // pick the group that is not empty; if neither is, they are the same
	g := w.groups[name]
	if g == nil {
		g = &groupState{checksumsByNode: map[string]*peerChecksums{}, cutOffNodes: map[string]bool{}}
		g.timer = time.AfterFunc(quietTime, func() { w.dueGroups.Add(name) })
		w.groups[name] = g
	}
	w.sessions[id], g.checksumsByNode[id] = now, nil
	if now.group == "" {
		delete(w.sessions, id)
		delete(g.checksumsByNode, id)
	}
	if g.hasHadPeers = g.hasHadPeers || len(g.checksumsByNode) > 1; len(g.checksumsByNode) == 0 {
		delete(w.groups, name)
	}
	return name, true
}

// onSessionChanged schedules a poll of a node's group, unless only its sidecar has moved to another
// replica. Neither the node nor its peers notice such a move, and all sidecars of a lost replica move
// at once. A node that is cut off may be moving, so its poll is cancelled if it returns in time. w.mu
// is held.
func (w *Watcher) onSessionChanged(name string, node *fsm.Node, wasConnected bool, view *fsm.View) {
	session, connected := node.CommandSession()
	switch g := w.groups[name]; {
	case g == nil || node.SiblingFaults != nil || w.isSmallFleet(view):
	case !connected && node.HasSidecar() && node.State == fsm.NodePresent:
		g.cutOffNodes[node.ID] = true
		g.debounce()
		return
	case session.Continued && !session.Resumed && (wasConnected || g.cutOffNodes[node.ID]):
		delete(g.cutOffNodes, node.ID)
		return
	}
	w.onMembershipChanged(name, node.SiblingFaults != nil)
}

// onMembershipChanged schedules a poll of a group in which a node has come or gone. reported is true if
// that node has a finding. w.mu is held.
func (w *Watcher) onMembershipChanged(name string, reported bool) {
	if time.Since(w.churnCountedSince) > longestWait {
		w.churnCount, w.churnCountedSince = 0, time.Now()
	}
	if w.churnCount++; w.churnCount > churnThreshold && w.options.SweepPeriod > 0 {
		w.highChurnAt = time.Now()
	}
	if g := w.groups[name]; g != nil {
		g.lastResult.hasFinding = g.lastResult.hasFinding || reported
		g.pollWhenQuiet()
	}
}

// pollWhenQuiet schedules a poll of the group for when it has had no event for a while.
func (g *groupState) pollWhenQuiet() {
	g.pollNeeded = true
	g.debounce()
}

func (g *groupState) debounce() {
	now := time.Now()
	if g.firstEventAt.IsZero() {
		g.firstEventAt = now
	}
	g.lastEventAt, g.pollDueAt = now, now.Add(min(quietTime, longestWait-now.Sub(g.firstEventAt)))
	g.timer.Reset(time.Until(g.pollDueAt))
}

// schedulePoll makes a poll begin after a wait, unless one is due earlier.
func (g *groupState) schedulePoll(wait time.Duration) {
	g.pollNeeded = true
	if due := time.Now().Add(wait); g.pollDueAt.IsZero() || due.Before(g.pollDueAt) {
		g.pollDueAt = due
		g.timer.Reset(wait)
	}
}

// OnRoutesListed records the checksums of a route list that a driver has read anyway, so that an idle
// group costs no extra list. Siblings are read minutes apart, so their checksums differ whenever a name
// came or went in between. A difference is therefore no finding. It only leads to a poll, at most once
// in SweepPeriod or quietTime, whichever is longer.
//
// entries are the routes that the list has in full. A name with the pin's suffix leads to a poll too. It
// is always among them in the end, since it does not fit the checksum of the node's links.
func (w *Watcher) OnRoutesListed(nodeID string, sums *slimcppb.PeerSums, entries []*controllerpb.RouteEntry) {
	hasPinnedText := len(namesWithPinnedText(entries)) > 0
	w.mu.Lock()
	defer w.mu.Unlock()
	name := w.sessions[nodeID].group
	g := w.groups[name]
	if g == nil || sums == nil {
		return
	}
	g.checksumsByNode[nodeID] = checksumsOf(w.checksumSeed, name, nodeID, sums)
	if hasPinnedText {
		if !slices.Contains(g.nodesWithPinnedText, nodeID) {
			g.nodesWithPinnedText = append(g.nodesWithPinnedText, nodeID)
		}
		g.pollWhenQuiet() // Also if the node is noted already, since high churn may have cancelled that poll.
	}
	if len(nodesWithMismatch(g.checksumsByNode)) > 0 {
		g.schedulePoll(max(quietTime, time.Until(g.lastPollAt.Add(w.options.SweepPeriod))))
	}
}

// Run polls the groups that are due until the context ends.
func (w *Watcher) Run(ctx context.Context) {
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			for name, over := w.dueGroups.Get(); !over; name, over = w.dueGroups.Get() {
				if g, last, ok := w.beginPoll(name); ok {
					poll := &groupPoll{Options: w.options, seed: w.checksumSeed, group: name, nodesWithPinnedText: w.takeNodesWithPinnedText(g)}
					w.endPoll(g, poll.run(ctx, last))
				}
				w.dueGroups.Done(name)
			}
		})
	}
	<-ctx.Done()
	w.dueGroups.ShutDown()
	running.Wait()
}

// beginPoll reports whether a group is to be polled now, and returns the result of its last poll.
func (w *Watcher) beginPoll(name string) (g *groupState, last pollResult, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if g = w.groups[name]; g == nil || g.pollDueAt.IsZero() || time.Now().Before(g.pollDueAt) {
		return nil, last, false
	}
	if !g.pollNeeded && len(g.cutOffNodes) == 0 {
		g.pollDueAt, g.firstEventAt = time.Time{}, time.Time{}
		return nil, last, false
	}
	g.pollNeeded = false
	clear(g.cutOffNodes)
	highChurn := !g.firstEventAt.IsZero() && g.firstEventAt.Before(w.highChurnAt.Add(quietTime))
	if !g.firstEventAt.IsZero() || w.namesChangedIndex > g.lastResult.evaluatedAtIndex {
		g.lastResult.fingerprint = 0 // after an event, evaluate the route lists again even if their checksums are the same
	}
	if highChurn { // drop the checksums, which were read while the group's nodes were starting
		for id := range g.checksumsByNode {
			g.checksumsByNode[id] = nil
		}
	}
	g.pollDueAt, g.firstEventAt = time.Time{}, time.Time{}
	if !highChurn && time.Since(g.lastEventAt) < quietTime { // The route lists may not show the last event yet, so poll again later.
		g.schedulePoll(repollInterval)
	}
	view := w.options.Store.View()
	record, _ := view.Group(name)
	hasSeveralNodes := record != nil && record.Nodes > 1
	mayHaveFault := hasSeveralNodes || w.mayRouteToPeers(g, view)
	return g, g.lastResult, g.lastResult.hasFinding || !highChurn && mayHaveFault
}

func (w *Watcher) takeNodesWithPinnedText(g *groupState) (ids []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ids, g.nodesWithPinnedText = g.nodesWithPinnedText, nil
	return ids
}

// mayRouteToPeers reports whether a node of a group may have a route to a peer. Only the node's route
// list can rule that out, since a node keeps such a route after the state has forgotten the peer. In a
// large fleet an unread node counts as having none, until its driver passes its first list to
// OnRoutesListed. w.mu is held.
func (w *Watcher) mayRouteToPeers(g *groupState, view *fsm.View) bool {
	for _, sums := range g.checksumsByNode {
		if sums == nil && w.isSmallFleet(view) || sums != nil && sums.routedToPeers != 0 {
			return true
		}
	}
	return g.hasHadPeers
}

// endPoll stores the result of a poll, and schedules the next one if a fault or a difference remains.
func (w *Watcher) endPoll(g *groupState, result pollResult) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, sums := range result.checksumsByNode {
		if _, connected := g.checksumsByNode[id]; connected {
			g.checksumsByNode[id] = sums
		}
	}
	result.checksumsByNode, result.hasFinding = nil, result.hasFinding || g.lastResult.hasFinding && !g.firstEventAt.IsZero()
	g.lastResult, g.lastPollAt = result, time.Now()
	if result.hasFinding || (result.checksumsDiffer || result.incomplete) && time.Since(g.lastEventAt) < repollWindow {
		g.schedulePoll(repollInterval)
	}
}
