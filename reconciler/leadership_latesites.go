package reconciler

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/channelids"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
)

// lateSiteTimeout bounds how long, after a restore, routes are kept for a cut-off site that has not
// returned. It matters if sessions.hold has no limit.
const lateSiteTimeout = 24 * time.Hour

// sitesAwaitedAfterRestore tracks the nodes with a sidecar whose connections and routes have not been read since a
// restore (protocol X3).
//
// Say that the application x started in group b after the backup, and that b reconnects an hour later
// than group a. Messages from a to x flow all that time, since the sidecars keep the link. The state
// does not know x, so a's route looks superfluous. It stays until b has been read, and a's routes to
// other groups do not wait.
type sitesAwaitedAfterRestore struct {
	// scheduleRecheck makes a node compare its routes after a delay. It must not block.
	scheduleRecheck func(nodeID string, delay time.Duration)

	mu                 sync.Mutex
	waitUntil          time.Time
	groupByUnreadNode  map[string]string // the group of each node that has not been read since the restore, by node id
	nodesKeepingRoutes map[string]bool   // the ids of the nodes that keep a route which an unread node may need
}

// begin collects the nodes with a sidecar whose routes have not been read since a restore. It runs at
// the start of a leadership. A restore clears the index that each node has confirmed, so a node with a
// confirmed index has been read since.
func (s *sitesAwaitedAfterRestore) begin(view *fsm.View) {
	s.waitUntil, s.groupByUnreadNode, s.nodesKeepingRoutes = time.Now().Add(lateSiteTimeout), map[string]string{}, map[string]bool{}
	for node := range view.Nodes() {
		if node.HasSidecar() && node.State == fsm.NodePresent && node.Acked == 0 && node.Group != "" {
			s.groupByUnreadNode[node.ID] = node.Group
		}
	}
}

// follow stops waiting for the nodes that have departed.
func (s *sitesAwaitedAfterRestore) follow(changes fsm.Changes, view *fsm.View) {
	ids := changes.Nodes
	if changes.All {
		s.mu.Lock()
		ids = slices.Collect(maps.Keys(s.groupByUnreadNode))
		s.mu.Unlock()
	}
	for _, id := range ids {
		if node, ok := view.Node(id); !ok || node.State != fsm.NodePresent {
			s.stopWaitingFor(id)
		}
	}
}

// stopWaitingFor ends the wait for a node that was unread since the restore. The nodes that have kept
// routes for unread nodes then compare their routes again.
func (s *sitesAwaitedAfterRestore) stopWaitingFor(nodeID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, waited := s.groupByUnreadNode[nodeID]; !waited {
		return
	}
	delete(s.groupByUnreadNode, nodeID)
	for id := range s.nodesKeepingRoutes {
		s.scheduleRecheck(id, release.ReadInterval)
	}
	clear(s.nodesKeepingRoutes)
}

func (s *sitesAwaitedAfterRestore) isWaiting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.groupByUnreadNode) > 0 && time.Now().Before(s.waitUntil)
}

// mayNeedRoute reports whether a node's route over a link would be wanted if a site that is unread
// since the restore announced its name. If so, it records in r that the node must compare its routes
// again once that site has been read.
func (s *sitesAwaitedAfterRestore) mayNeedRoute(view *fsm.View, node *fsm.Node, link *fsm.Link, name desired.Name, r *routeRechecks) bool {
	if !s.isWaiting() {
		return false
	}
	var groups []string
	if name.Record != nil {
		if !channelids.CountOf(view, name.Record.Name).AllIDsPaired() {
			return false // The application is known to run elsewhere. Only a channel may have members at an unread site too.
		}
		groups = name.Record.Groups()
	} else if _, ended := view.LastTombstone(name.Key.Name()); ended {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	peer := link.PeerGroup(node.Group)
	if len(groups) > 1 && s.hasUnreadNode(peer) && isLinkOnCycle(view, node.Group, peer) {
		// The unread neighbour still follows the channel's old tree, which may form a loop with the new one.
		return false
	}
	for _, late := range s.groupByUnreadNode {
		if slices.Contains(groups, late) {
			continue
		}
		paths := view.Paths(view.ClassAlone(name.Key.Name(), append(slices.Clip(groups), late)))
		if _, leads := paths.Hop(node.Group, peer); leads {
			r.unreadNodeCount = max(r.unreadNodeCount, len(s.groupByUnreadNode))
			return true
		}
	}
	return false
}

// recheckWhenRead makes a node that keeps a route for unread nodes compare its routes again when one of
// them has been read. unread is how many were unread when it kept the route. If there are fewer by now,
// the comparison is scheduled for soon.
func (s *sitesAwaitedAfterRestore) recheckWhenRead(nodeID string, unread int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodesKeepingRoutes[nodeID] = true
	s.scheduleRecheck(nodeID, time.Until(s.waitUntil))
	if len(s.groupByUnreadNode) < unread {
		s.scheduleRecheck(nodeID, release.ReadInterval)
	}
}

// hasUnreadNode reports whether a group has a node whose routes have not been read since the restore.
// s.mu is held.
func (s *sitesAwaitedAfterRestore) hasUnreadNode(group string) bool {
	for _, late := range s.groupByUnreadNode {
		if late == group {
			return true
		}
	}
	return false
}

// isLinkOnCycle reports whether a group and its neighbour peer are also connected by a path that does
// not use the link between them.
func isLinkOnCycle(view *fsm.View, group, peer string) bool {
	seen := map[string]bool{group: true, peer: true}
	for queue := []string{peer}; len(queue) > 0; queue = queue[1:] {
		for next := range view.LinkedGroups(queue[0]) {
			if next == group && queue[0] != peer {
				return true
			}
			if !seen[next] {
				seen[next], queue = true, append(queue, next)
			}
		}
	}
	return false
}
