package raftnet

import (
	"sync"

	"github.com/hashicorp/raft"
)

// This file lets a cluster elect a leader after all its disks went back to images of different times.
// By the state in the newest image, every other replica has lost entries, and a fence is for good. So a
// replica that has only the state of its own disk fences nobody. It refuses the votes and answers of
// outdated replicas, but only while the other voters could form a majority without them.

// outdatedReplicas are those whose logs were found too short before this replica was current.
type outdatedReplicas struct {
	mu  sync.Mutex
	ids map[raft.ServerID]bool // Only members are asked, which bounds it.
}

func (o *outdatedReplicas) add(id string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ids == nil {
		o.ids = map[raft.ServerID]bool{}
	}
	o.ids[raft.ServerID(id)] = true
}

// areNeeded reports whether there is no majority without them.
func (o *outdatedReplicas) areNeeded(servers []raft.Server) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	voters, outdated := 0, 0
	for _, server := range servers {
		if server.Suffrage == raft.Voter {
			voters++
			if o.ids[server.ID] {
				outdated++
			}
		}
	}
	return outdated > 0 && voters-outdated <= voters/2
}

// isCurrent reports whether this replica has applied an entry that its log lacked at the start.
func (g *Gate) isCurrent() bool { return g.Store.View().Index() > g.Dir.StartIndex }

// acceptsOutdated reports whether replicas count although they have lost entries.
func (g *Gate) acceptsOutdated() bool { return !g.isCurrent() && g.outdated.areNeeded(g.Servers()) }
