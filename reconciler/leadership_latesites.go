package reconciler

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/channelids"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
)

// lateLimit bounds the wait for a site whose hold has no limit.
const lateLimit = 24 * time.Hour

// lateSites are the held nodes whose lists have not been read since a restore (protocol X3).
//
// Say that x started in group b after the backup, and that b returns an hour after a. Messages from a
// to x flow all that time, since the sidecars keep the link. The state does not know x, so a's route
// looks superfluous. It stays until b has been read, and a's routes to other groups do not wait.
type lateSites struct {
	// review has a node compare its routes after a delay. It must not block.
	review func(nodeID string, delay time.Duration)

	mu      sync.Mutex
	until   time.Time
	unread  map[string]string // the nodes' groups, by node id
	keepers map[string]bool   // the nodes that keep a route for them
}

// begin takes the state of a leadership that may follow a restore. A restore clears what nodes have
// confirmed, so one that has confirmed anything has been read.
func (s *lateSites) begin(view *fsm.View) {
	s.until, s.unread, s.keepers = time.Now().Add(lateLimit), map[string]string{}, map[string]bool{}
	for node := range view.Nodes() {
		if node.HasSidecar() && node.State == fsm.NodePresent && node.Acked == 0 && node.Group != "" {
			s.unread[node.ID] = node.Group
		}
	}
}

// follow gives up the nodes that have departed.
func (s *lateSites) follow(changes fsm.Changes, view *fsm.View) {
	ids := changes.Nodes
	if changes.All {
		s.mu.Lock()
		ids = slices.Collect(maps.Keys(s.unread))
		s.mu.Unlock()
	}
	for _, id := range ids {
		if node, ok := view.Node(id); !ok || node.State != fsm.NodePresent {
			s.done(id)
		}
	}
}

// done ends the wait for a node.
func (s *lateSites) done(nodeID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, waited := s.unread[nodeID]; !waited {
		return
	}
	delete(s.unread, nodeID)
	for id := range s.keepers {
		s.review(id, release.ReadInterval)
	}
	clear(s.keepers)
}

func (s *lateSites) waiting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.unread) > 0 && time.Now().Before(s.until)
}

// mayNeed reports whether a node's route over a link would be wanted if a late site announced its
// name. If so, it adds to the reviews that the node is to be reviewed when that is known.
func (s *lateSites) mayNeed(view *fsm.View, node *fsm.Node, link *fsm.Link, name desired.Name, r *reviews) bool {
	if !s.waiting() {
		return false
	}
	var groups []string
	if name.Record != nil {
		if !channelids.Of(view, name.Record.Name).Paired() {
			return false // The application is known to be elsewhere. Only a channel may have members at the late site too.
		}
		groups = name.Record.Groups()
	} else if _, ended := view.LastTombstone(name.Key.Name()); ended {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	peer := link.PeerGroup(node.Group)
	if len(groups) > 1 && s.isLate(peer) && onRing(view, node.Group, peer) {
		// The late site still follows the channel's old tree, which may close a circle with the new one.
		return false
	}
	for _, late := range s.unread {
		if slices.Contains(groups, late) {
			continue
		}
		paths := view.Paths(view.ClassAlone(name.Key.Name(), append(slices.Clip(groups), late)))
		if _, leads := paths.Hop(node.Group, peer); leads {
			r.lateSites = max(r.lateSites, len(s.unread))
			return true
		}
	}
	return false
}

// keep has a node reviewed when a late site has been read. The node has kept a route while so many sites were
// unread. If one has been read since then, done has not found the node among the keepers.
func (s *lateSites) keep(nodeID string, unread int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keepers[nodeID] = true
	s.review(nodeID, time.Until(s.until))
	if len(s.unread) < unread {
		s.review(nodeID, release.ReadInterval)
	}
}

// isLate reports whether a group has a node that is unread. s.mu is held.
func (s *lateSites) isLate(group string) bool {
	for _, late := range s.unread {
		if late == group {
			return true
		}
	}
	return false
}

// onRing reports whether other links than their own lead from a peer back to a group.
func onRing(view *fsm.View, group, peer string) bool {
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
