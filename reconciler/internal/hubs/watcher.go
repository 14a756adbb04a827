package hubs

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// stopLimit ends the mark of a hub that has not stopped after all. It outlasts the 90 s that systemd
	// gives a process to end.
	stopLimit = 2 * time.Minute
	// unreachableHold is the least time from the mark of an unreachable hub until it steps back. By then the
	// keepalives have ended those of its links that the fault has killed.
	unreachableHold = 10 * time.Second
	// askPause is the time between two questions to the sidecar of an unreachable hub.
	askPause = time.Second
	// A returning hub waits for its links for linksLimit, and for its routes for routesLimit. Paths lead
	// around a link that is not up in any case.
	linksLimit, routesLimit = 15 * time.Second, time.Minute
	// returnPause is the time between two looks at a returning hub. The feed does not tell of confirmations.
	returnPause = 100 * time.Millisecond
	// duplicateDoubt is how long a hub that has had a duplicate does not step back with two sessions. One of the
	// two processes may only have reconnected, and its new session has yet to be asked.
	duplicateDoubt = 15 * time.Second
)

// Options are what a Watcher needs. No function may block, and none is called with the watcher's lock held.
type Options struct {
	View   func() *fsm.View
	Logger hclog.Logger
	// CheckAfter has Check called for a node.
	CheckAfter func(nodeID string, delay time.Duration)
	// Propose has Check called again if the log does not take the command.
	Propose func(nodeID string, command *slimcppb.Command)
	// Probe asks the sidecar of a connected node. It calls done once, from another goroutine, within
	// ProbeTimeout. The result is nil if there is no answer, and empty if the sidecar is too old for the question.
	Probe func(node *fsm.Node, probe *slimcppb.LinkProbe, done func(*slimcppb.LinkProbeResult))
	// Ask asks for any answer on one session of a node. It calls done once, from another goroutine, within AskTimeout.
	Ask func(nodeID string, session fsm.Session, done func(answered bool))
}

// Watcher follows the hubs for one leadership. Create it with New.
type Watcher struct {
	Options
	// followed is the view of the last call of Follow, which alone uses it.
	followed *fsm.View
	// outdated says that the hubs may be others by now.
	outdated atomic.Bool

	mu       sync.Mutex
	marks    map[string]mark
	hubs     map[string]*hub    // by group
	overlaps map[string]overlap // by node id
}

// mark is what a leader knows of the mark of a connected node.
type mark struct {
	index   uint64
	session fsm.SessionName
	// since is when this leader first saw the mark together with that session, or when the node's wait began anew.
	since time.Time
	// sharedAt is when two processes were last known to use the node's id. It outlasts changes of the mark.
	sharedAt time.Time
	// unreachableAt outlasts the change of the mark to returning. It is zero for a hub that has stopped.
	unreachableAt time.Time
	asking        bool
}

// New returns a watcher for a leadership that begins now.
func New(options Options) *Watcher {
	return &Watcher{Options: options, marks: map[string]mark{}, hubs: map[string]*hub{}, overlaps: map[string]overlap{}}
}

// Follow has those nodes checked whose marks the changes concern.
func (w *Watcher) Follow(changes fsm.Changes, view *fsm.View) {
	for _, id := range changes.Nodes {
		node, ok := view.Node(id)
		if ok && (w.countFailure(w.followed, view, node) || needsCheck(node)) || w.knows(id) {
			w.CheckAfter(id, 0)
		}
	}
	w.followed = view
	if changes.All || changes.Fleet || changes.Trees || len(changes.Nodes)+len(changes.Links) > 0 {
		w.outdated.Store(true)
	}
	if changes.All {
		for node := range view.Nodes() {
			if needsCheck(node) {
				w.CheckAfter(node.ID, 0)
			}
		}
	}
}

func needsCheck(node *fsm.Node) bool { return node.IsAside() || len(node.Sessions) > 1 }

func (w *Watcher) knows(nodeID string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, known := w.marks[nodeID]
	return known
}

// Check takes the next step towards a node's return, and has itself called again if that is not due.
func (w *Watcher) Check(nodeID string) {
	view := w.View()
	node, ok := view.Node(nodeID)
	w.askSessions(view, nodeID)
	if ok && node.Connected() && (w.beginHold(node) || w.avoidDuplicate(view, node)) {
		return
	}
	if !ok || !node.IsAside() || !node.Connected() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.marks, nodeID)
		return
	}
	known := w.markOf(node)
	age := time.Since(known.since)
	switch node.Aside.State {
	case fsm.Stopping:
		if w.isDue(nodeID, stopLimit-age) {
			w.set(node, fsm.Returning, "a hub has stepped aside, and has not stopped")
		}
	case fsm.Unreachable:
		w.askHub(node)
	case fsm.Returning:
		if w.awaitsDuplicate(node) || w.awaitsPredecessor(view, node) || !w.isDue(nodeID, holdLeft(node, age)) {
			return
		}
		if time.Since(known.unreachableAt) >= unreachableHold && mayStepBack(view, node, age) {
			w.set(node, 0, "a hub steps back")
		} else {
			w.CheckAfter(nodeID, returnPause)
		}
	}
}

// avoidDuplicate reports whether it has proposed to set a hub aside whose id two processes use.
func (w *Watcher) avoidDuplicate(view *fsm.View, node *fsm.Node) bool {
	isDue := node.SharesID() && !node.IsAside() && view.Relays(node.Group)
	if isDue {
		w.set(node, fsm.Returning, "routes lead around a hub whose id two processes use")
	}
	return isDue
}

// awaitsDuplicate keeps a hub aside while two processes use its id: the sites may dial one, while the other gets
// the routes. The wait for its links and routes begins only afterwards. askSessions has the node checked again.
func (w *Watcher) awaitsDuplicate(node *fsm.Node) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	known := w.marks[node.ID]
	if node.SharesID() {
		known.since, known.sharedAt = time.Now(), time.Now()
		w.marks[node.ID] = known
	}
	return len(node.Sessions) > 1 && time.Since(known.sharedAt) < duplicateDoubt
}

// OnLinkMissing is for a node that keeps lacking the connection of a link which the other end has. A returning
// hub then begins its wait anew, since the sites may dial a process with its id that reaches no replica.
func (w *Watcher) OnLinkMissing(nodeID string) {
	node, ok := w.View().Node(nodeID)
	w.mu.Lock()
	defer w.mu.Unlock()
	if known, marked := w.marks[nodeID]; marked && ok && node.Aside.State == fsm.Returning {
		known.since = time.Now()
		w.marks[nodeID] = known
	}
}

// awaitsPredecessor keeps the successor of an evicted pod aside while that pod is stopping and has the links.
// The successor's wait for those begins only afterwards.
func (w *Watcher) awaitsPredecessor(view *fsm.View, node *fsm.Node) bool {
	if !view.AnyMember(node.Group, func(other *fsm.Node) bool { return other.Connected() && other.Aside.State == fsm.Stopping }) {
		return false
	}
	w.CheckAfter(node.ID, returnPause)
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.marks, node.ID)
	return true
}

// mayStepBack leaves a silent node aside for as long as it is silent: it can be given no routes.
func mayStepBack(view *fsm.View, node *fsm.Node, waited time.Duration) bool {
	hasLinks := waited >= linksLimit || !view.LacksLink(node)
	return hasLinks && !node.Silent && (waited >= routesLimit || view.FollowsPaths(node))
}

func (w *Watcher) markOf(node *fsm.Node) mark {
	session, _ := node.CommandSession()
	w.mu.Lock()
	defer w.mu.Unlock()
	known := w.marks[node.ID]
	if known.index != node.Aside.Index || known.session != session.Name {
		known = mark{index: node.Aside.Index, session: session.Name, since: time.Now(), sharedAt: known.sharedAt, unreachableAt: known.unreachableAt}
		if node.Aside.State == fsm.Unreachable {
			known.unreachableAt = known.since
		}
		w.marks[node.ID] = known
	}
	return known
}

// isDue reports whether no time is left. Otherwise it has the node checked then.
func (w *Watcher) isDue(nodeID string, left time.Duration) bool {
	if left > 0 {
		w.CheckAfter(nodeID, left)
	}
	return left <= 0
}

// askHub waits until an unreachable hub says that it is well.
func (w *Watcher) askHub(node *fsm.Node) {
	if w.setAsking(node.ID, true) {
		return
	}
	w.Probe(node, &slimcppb.LinkProbe{SilentMs: silentAfter(w.View(), node.Group)}, func(result *slimcppb.LinkProbeResult) {
		if result != nil && !result.GetFailed() {
			w.set(node, fsm.Returning, "a hub answers again")
		}
		w.setAsking(node.ID, false)
		w.CheckAfter(node.ID, askPause)
	})
}

func (w *Watcher) setAsking(nodeID string, asking bool) (was bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	known, ok := w.marks[nodeID]
	if was, known.asking = known.asking, asking; ok {
		w.marks[nodeID] = known
	}
	return was
}

// set proposes another state for a node. Apply refuses it if the node is no longer as it is given.
func (w *Watcher) set(node *fsm.Node, state slimcppb.AsideState, why string) {
	w.Logger.Info(why, "node", node.ID)
	w.propose(node, &slimcppb.SetAside{State: state})
}

func (w *Watcher) propose(node *fsm.Node, set *slimcppb.SetAside) {
	set.NodeId, set.Session, set.Replaces = node.ID, latestSession(node).Proto(), node.Aside.Index
	w.Propose(node.ID, &slimcppb.Command{Schema: fsm.BypassSchema, Payload: &slimcppb.Command_SetAside{SetAside: set}})
}
