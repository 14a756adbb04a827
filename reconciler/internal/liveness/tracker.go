package liveness

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

const (
	// The nodes of a lost replica do not depart while others of them have registered within
	// returnGap, for returnLimit at most (protocol D3). Thousands need longer than any grace.
	returnGap   = 3 * time.Second
	returnLimit = 30 * time.Second
)

// Options are what a Tracker needs. No function may block, and none is called with the tracker's lock held.
type Options struct {
	View      func() *fsm.View
	Witnesses Witnesses
	Logger    hclog.Logger
	// DepartureHold is how long no grace starts after an election, or after Postpone.
	DepartureHold time.Duration

	// CheckAfter has Check called for a node.
	CheckAfter func(nodeID string, delay time.Duration)
	// Propose and ReplaceLink have Check called again if the log does not take their command.
	Propose     func(nodeID string, command *slimcppb.Command)
	ReplaceLink func(nodeID string, link *fsm.Link, reason string)
	EndSession  func(fsm.SessionName)
}

// Tracker follows the absent and leaving nodes of one leadership. Create it with New.
type Tracker struct {
	Options
	// ended has the sessions that the present batch of changes has ended.
	// Only the goroutine that follows the state uses it.
	ended map[fsm.SessionName]endedSession

	mu       sync.Mutex
	absences map[string]absence
	// returned is when a node that had lost a replica last registered, by that replica's id.
	returned map[string]time.Time
	// graceStartsAt is the earliest start of any grace (protocol D3).
	graceStartsAt time.Time
}

type endedSession struct {
	routes LastRoutes
	held   bool
}

// absence is the time that a node has been without a session, by this leader's own clock.
type absence struct {
	session fsm.SessionName // This was its last one.
	since   time.Time
	leaving bool
	// replicaLost says that the session ended with its replica or was held, so its end says nothing about the node.
	replicaLost bool
	// inherited says that the leader found the node so, and did not see its session end.
	inherited bool
	// reportedGone says that the node's sidecar has told of its end.
	reportedGone bool

	poll     siblingPoll
	outlived bool
	// routes is nil until a decision needs them, and lastRoutes knows them until
	// then. Most nodes return before anybody needs a copy.
	routes     map[mirror.Key]struct{}
	lastRoutes LastRoutes
}

// New returns a tracker for a leadership that begins now.
func New(options Options) *Tracker {
	return &Tracker{
		Options: options, graceStartsAt: time.Now().Add(options.DepartureHold),
		ended: map[fsm.SessionName]endedSession{}, absences: map[string]absence{}, returned: map[string]time.Time{},
	}
}

// Absences counts the nodes that are tracked.
func (t *Tracker) Absences() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.absences)
}

// OnSessionEnded takes what is known of a node's routes. The caller then calls Follow.
func (t *Tracker) OnSessionEnded(session fsm.Session, routes LastRoutes) {
	t.ended[session.Name] = endedSession{routes, session.Held}
}

// OnRegistered records that a node has a new session. The one that it replaces is zero if the node had none.
func (t *Tracker) OnRegistered(nodeID string, session, replaced fsm.SessionName) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if away := t.absences[nodeID]; replaced.IsZero() && away.replicaLost {
		t.returned[away.session.ReplicaID] = time.Now()
	} else if !replaced.IsZero() && replaced.ReplicaID != session.ReplicaID {
		t.returned[replaced.ReplicaID] = time.Now()
	}
}

// Postpone is for a replica that has been reached, whose nodes may be about to come back. For a while
// nobody departs, and then every grace runs in full (protocol D3).
func (t *Tracker) Postpone() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.graceStartsAt = time.Now().Add(t.DepartureHold)
}

// Follow begins and ends absences, and has those nodes checked whose decision the changes may alter.
func (t *Tracker) Follow(changes fsm.Changes, view *fsm.View) {
	defer clear(t.ended)
	if changes.All {
		t.forgetUnknown(view)
		for node := range view.Nodes() {
			t.followNode(node, true)
		}
		return
	}
	var joined []string // These groups have a changed node that is connected.
	for _, id := range changes.Nodes {
		node, ok := view.Node(id)
		if !ok {
			t.forget(id)
			continue
		}
		t.followNode(node, false)
		if node.Connected() {
			joined = append(joined, node.Group)
		}
	}
	// Each group is read once for a batch. If it were read for each node, a large batch would take so
	// long that the next one is larger still, and no route would be set meanwhile.
	slices.Sort(joined)
	for _, group := range slices.Compact(joined) {
		t.checkAbsentMembers(group, view)
	}
	if changes.Trees || changes.Fleet { // A path may now lead through an absent node, or its grace be shorter.
		t.checkAll()
	}
	for _, change := range changes.Links {
		after, _ := view.Link(change.LinkID)
		t.checkEnds(change.Before, view)
		t.checkEnds(after, view)
	}
}

func isTracked(node *fsm.Node) bool {
	return node.State == fsm.NodeLeaving || node.State == fsm.NodePresent && !node.Connected()
}

func (t *Tracker) followNode(node *fsm.Node, inherited bool) {
	if !isTracked(node) {
		t.forget(node.ID)
		return
	}
	for _, session := range node.Sessions { // Only a leaving node has any.
		t.EndSession(session.Name)
	}
	last, leaving := node.LastSession, node.State == fsm.NodeLeaving
	t.mu.Lock()
	if known, ok := t.absences[node.ID]; !ok || known.session != last.Name || known.leaving != leaving {
		t.absences[node.ID] = absence{
			session: last.Name, leaving: leaving, inherited: inherited, since: time.Now(), lastRoutes: t.ended[last.Name].routes,
			reportedGone: t.ended[last.Name].held && !last.Held,
			replicaLost:  !leaving && (node.HasSidecar() || last.Reason != slimcppb.LossReason_LOSS_REASON_ENDED),
		}
	}
	t.mu.Unlock()
	t.CheckAfter(node.ID, 0)
}

// checkAbsentMembers is for a group in which a node has connected, which may be able to take links over.
func (t *Tracker) checkAbsentMembers(name string, view *fsm.View) {
	if group, ok := view.Group(name); !ok || group.Present == group.Connected {
		return
	}
	for id := range view.Members(name) {
		if node, ok := view.Node(id); ok && !node.Connected() && node.State == fsm.NodePresent {
			t.CheckAfter(id, 0)
		}
	}
}

func (t *Tracker) checkAll() {
	t.mu.Lock()
	ids := slices.Collect(maps.Keys(t.absences))
	t.mu.Unlock()
	for _, id := range ids {
		t.CheckAfter(id, 0)
	}
}

func (t *Tracker) checkEnds(link *fsm.Link, view *fsm.View) {
	if link == nil {
		return
	}
	for _, id := range []string{link.SourceNode, link.DestNode} {
		if node, ok := view.Node(id); ok && !node.Connected() {
			t.CheckAfter(id, 0)
		}
	}
}

func (t *Tracker) absenceOf(nodeID string) (absence, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	away, ok := t.absences[nodeID]
	return away, ok
}

// update changes the absence of a node, unless that absence has ended.
func (t *Tracker) update(node *fsm.Node, change func(*absence)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if away, ok := t.absences[node.ID]; ok && away.session == node.LastSession.Name {
		change(&away)
		t.absences[node.ID] = away
	}
}

func (t *Tracker) forget(nodeID string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.absences, nodeID)
}

func (t *Tracker) forgetUnknown(view *fsm.View) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range t.absences {
		if _, known := view.Node(id); !known {
			delete(t.absences, id)
		}
	}
}

// dueAt is when an absence has lasted for a grace.
func (t *Tracker) dueAt(away absence, grace time.Duration) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	since := away.since
	if since.Before(t.graceStartsAt) && !away.leaving {
		since = t.graceStartsAt
	}
	if returned, ok := t.returned[away.session.ReplicaID]; ok && away.replicaLost {
		grace = max(grace, min(returned.Sub(since)+returnGap, returnLimit))
	}
	return since.Add(grace)
}

// isDue reports whether a time has come. If not, it has the node checked then.
func (t *Tracker) isDue(nodeID string, due time.Time) bool {
	wait := time.Until(due)
	if wait > 0 {
		t.CheckAfter(nodeID, wait)
	}
	return wait <= 0
}
