package hubs

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

const (
	callPause = 500 * time.Millisecond
	// A hub is suspected from suspectAfter to suspectUntil after its last yes. By then the keepalives of its
	// links have decided.
	suspectAfter, suspectUntil = 1250 * time.Millisecond, 15 * time.Second
	// pingSlackMs is what an idle link gets beyond the time between two pings, before it counts as silent.
	pingSlackMs = 500
)

// hub is what a leader knows of a group that relays and has a spare, or had one. Watcher.mu guards it.
type hub struct {
	// question is nil while the group has no spare.
	question *slimcppb.LinkProbe
	// wellAt is when any of its nodes has last said yes.
	wellAt time.Time
	// asked are the sessions that owe an answer, and unwell those that have said no since wellAt.
	asked, unwell map[fsm.SessionName]bool
	// rounds counts the inquiries.
	rounds   int
	failures failures
}

// Run calls the roll until the context ends.
func (w *Watcher) Run(ctx context.Context) {
	w.outdated.Store(true)
	w.callRoll()
	sleep.Every(ctx, callPause, w.callRoll)
}

func (w *Watcher) callRoll() {
	if w.outdated.Swap(false) {
		w.enrol(w.View())
	}
	w.mu.Lock()
	all := maps.Clone(w.hubs)
	w.mu.Unlock()
	view := w.View()
	for group, h := range all {
		nodes := inService(view, group)
		for _, node := range nodes {
			w.call(h, node)
		}
		w.inquireIfSuspect(view, h, nodes)
	}
}

// enrol finds the hubs. One without a connected node stays as it was, so that its return counts as a failure.
func (w *Watcher) enrol(view *fsm.View) {
	questions := map[string]*slimcppb.LinkProbe{}
	for group := range view.Groups() {
		if view.ActiveSchema() >= fsm.BypassSchema && group.Dialable > 0 && view.Relays(group.Name) && hasSpare(view, group.Name) {
			questions[group.Name] = &slimcppb.LinkProbe{SilentMs: silentAfter(view, group.Name)}
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for group, h := range w.hubs {
		if record, ok := view.Group(group); !ok {
			delete(w.hubs, group)
		} else if record.Connected > 0 && questions[group] == nil {
			h.question = nil
		}
	}
	for group, question := range questions {
		h := w.hubOf(group)
		if h.question == nil { // It gets only one pause for its answer, since it may have failed with the last leader.
			h.wellAt = time.Now().Add(callPause/2 - suspectAfter)
		}
		h.question = question
	}
}

// hubOf needs w.mu.
func (w *Watcher) hubOf(group string) *hub {
	if w.hubs[group] == nil {
		w.hubs[group] = &hub{asked: map[fsm.SessionName]bool{}, unwell: map[fsm.SessionName]bool{}}
	}
	return w.hubs[group]
}

// dialsTo returns the links that others have dialled to a group.
func dialsTo(view *fsm.View, group string) (links []*fsm.Link) {
	for peer := range view.LinkedGroups(group) {
		if link, ok := view.LinkBetween(group, peer); ok && link.DestGroup == group {
			links = append(links, link)
		}
	}
	return links
}

// hasSpare reports whether a site that dials a group has a working link with another hub.
func hasSpare(view *fsm.View, group string) bool {
	return slices.ContainsFunc(dialsTo(view, group), func(link *fsm.Link) bool { return len(controlsOf(view, link, 0)) > 0 })
}

// silentAfter returns the milliseconds in which at least half of a hub's links are heard even if they are
// idle, or 0 if there is no such time.
func silentAfter(view *fsm.View, group string) uint64 {
	const never = math.MaxUint64
	var pauses []uint64
	for _, link := range dialsTo(view, group) {
		if pings := push.Enforced(view, link).GetKeepalive(); pings.GetHttp2KeepaliveMs() > 0 {
			pauses = append(pauses, pings.GetHttp2KeepaliveMs())
		} else {
			pauses = append(pauses, never)
		}
	}
	slices.Sort(pauses)
	if median := (len(pauses) - 1) / 2; len(pauses) > 0 && pauses[median] != never {
		return pauses[median] + pingSlackMs
	}
	return 0
}

// inService returns the nodes of a group that may be passing messages on, as far as the state knows.
func inService(view *fsm.View, group string) (nodes []*fsm.Node) {
	for id := range view.Members(group) {
		if node, _ := view.Node(id); isInService(node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func isInService(node *fsm.Node) bool {
	return node.State == fsm.NodePresent && !node.GoesDown() && (node.Connected() || node.HasSidecar())
}

// call asks a node's sidecar, unless that owes an answer. A node without a sidecar counts as well.
func (w *Watcher) call(h *hub, node *fsm.Node) {
	session, connected := node.CommandSession()
	w.mu.Lock()
	question := h.question
	isDue := question != nil && connected && node.HasSidecar() && !h.asked[session.Name]
	if isDue {
		h.asked[session.Name] = true
	} else if !node.HasSidecar() {
		h.wellAt = time.Now()
	}
	w.mu.Unlock()
	if !isDue {
		return
	}
	w.Probe(node, question, func(result *slimcppb.LinkProbeResult) {
		if w.takeAnswer(h, session.Name, result) {
			view := w.View()
			w.inquireIfSuspect(view, h, inService(view, node.Group))
		}
	})
}

// takeAnswer reports whether the answer is a first no, which need not wait for the next call.
func (w *Watcher) takeAnswer(h *hub, session fsm.SessionName, result *slimcppb.LinkProbeResult) (isNews bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(h.asked, session)
	switch {
	case result.GetFailed():
		isNews, h.unwell[session] = !h.unwell[session], true
	case result != nil:
		h.wellAt = time.Now()
		clear(h.unwell)
	}
	return isNews
}

// inquireIfSuspect begins a round of the witnesses if none of a hub's nodes is well. Rounds overlap, since a
// witness may have lost its replica together with the hub.
func (w *Watcher) inquireIfSuspect(view *fsm.View, h *hub, nodes []*fsm.Node) {
	w.mu.Lock()
	if len(nodes) == 0 { // The time of a node that returns begins anew.
		h.wellAt = time.Now()
		clear(h.unwell)
	}
	wellAt, allSayNo := h.wellAt, !slices.ContainsFunc(nodes, func(node *fsm.Node) bool { return !h.unwell[latestSession(node)] })
	isWatched := len(nodes) > 0 && h.question != nil
	seemsUnwell := allSayNo || time.Since(wellAt) >= suspectAfter
	isSuspect := isWatched && seemsUnwell && time.Since(wellAt) < suspectUntil
	if isSuspect {
		h.rounds++
	}
	round := h.rounds
	w.mu.Unlock()
	if !isSuspect {
		return
	}
	w.inquire(view, nodes[0].Group, round, func() {
		w.mu.Lock()
		hasRecovered := h.wellAt.After(wellAt)
		w.mu.Unlock()
		if !hasRecovered {
			w.setUnreachable(nodes)
		}
	})
}

// setUnreachable leaves out the nodes that an earlier round has marked, or that have ended meanwhile.
func (w *Watcher) setUnreachable(nodes []*fsm.Node) {
	view := w.View()
	for _, node := range nodes {
		if now, ok := view.Node(node.ID); ok && now.Aside == node.Aside && now.HasSidecar() {
			w.set(node, fsm.Unreachable, "routes lead around a hub that is not well, and that its neighbours do not reach")
		}
	}
}

func latestSession(node *fsm.Node) fsm.SessionName {
	if session, ok := node.CommandSession(); ok {
		return session.Name
	}
	return node.LastSession.Name
}
