package raftnet

import (
	"sync"

	"github.com/hashicorp/raft"
)

// This file lets a cluster elect a leader after all its disks were restored from images of different
// times. To the replica with the newest image, every other replica seems to have lost entries. It must
// not fence them, since fencing is permanent. So a replica that has applied nothing new since its start
// fences nobody. It only refuses the votes and responses of such outdated replicas, and only while the
// other voters could form a majority without them.

// outdatedReplicas is the set of replicas that were found to have lost log entries while this replica
// had applied nothing new since its start.
type outdatedReplicas struct {
	mu  sync.Mutex
	ids map[raft.ServerID]bool // bounded, since only members are checked
}

func (o *outdatedReplicas) add(id string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ids == nil {
		o.ids = map[raft.ServerID]bool{}
	}
	o.ids[raft.ServerID(id)] = true
}

// neededForMajority reports whether the voters cannot form a majority without the outdated replicas.
func (o *outdatedReplicas) neededForMajority(servers []raft.Server) bool {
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

// appliedEntrySinceStart reports whether this replica has applied an entry that its log lacked at the start.
func (g *Gate) appliedEntrySinceStart() bool { return g.Store.View().Index() > g.Dir.StartIndex }

// acceptsOutdatedReplicas reports whether replicas that have lost entries are accepted, because no majority is
// possible without them.
func (g *Gate) acceptsOutdatedReplicas() bool {
	return !g.appliedEntrySinceStart() && g.outdatedReplicas.neededForMajority(g.Servers())
}
