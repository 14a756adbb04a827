package cluster

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/health"
	"github.com/slim-cp/slim-cp/cluster/internal/peers"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// checkpointPeriod is how often replicas compare their states (protocol X4).
	checkpointPeriod = time.Minute
	// checkpointHashDelay is how long the leader waits after a Checkpoint command, at which every
	// member hashes its state, before it collects the hashes.
	checkpointHashDelay = 2 * time.Second
	// keptCheckpoints is how many state hashes a replica remembers.
	keptCheckpoints = peers.MaxHashes
)

// stateHashes stores the hashes of this replica's state at the latest checkpoints. A checkpoint is a
// log entry at which all replicas hash their state.
type stateHashes struct {
	mu             sync.Mutex
	hashInProgress bool
	recent         []*slimcppb.StateHash // oldest first
}

// hashInBackground hashes a snapshot of the state in a goroutine, so that Apply goes on. A snapshot
// that arrives while another is being hashed is skipped. The goroutine that applies the log calls it.
func (h *stateHashes) hashInBackground(snapshot *fsm.Snapshot, calls *callTracker) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.hashInProgress {
		return
	}
	h.hashInProgress = calls.run(func() {
		hash, info := snapshot.Hash(), snapshot.Info()
		h.mu.Lock()
		defer h.mu.Unlock()
		h.hashInProgress = false
		if len(h.recent) == keptCheckpoints {
			h.recent = h.recent[1:]
		}
		h.recent = append(h.recent, &slimcppb.StateHash{
			Generation: info.Generation, Index: info.Index, Version: fsm.HashVersion, Hash: hash[:],
		})
	})
}

func (h *stateHashes) list() []*slimcppb.StateHash {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.recent)
}

// stateComparer compares the replicas' states by their hashes. Without that, diverged state machines can
// go unnoticed for years (hashicorp/consul#8377).
type stateComparer struct {
	raft                  consensus
	dir                   *datadir.Dir
	leader                *leader
	poller                *memberPoller
	network               connector
	hashes                *stateHashes
	period                time.Duration
	logger, limitedLogger hclog.Logger

	lastDivergence atomic.Pointer[divergence] // nil before the first comparison
}

// divergence is the result of a comparison. Its alarm is "" if the states have agreed.
type divergence struct {
	alarm  string
	states []memberHash
}

// alarm returns the members' hashes if they differed at this replica's last comparison, and none of these
// members has been removed since. Otherwise it returns "".
func (c *stateComparer) alarm(view *fsm.View) string {
	last := c.lastDivergence.Load()
	if last == nil || slices.ContainsFunc(last.states, func(state memberHash) bool { return view.ReplicaRemoved(state.member.ReplicaID) }) {
		return ""
	}
	return last.alarm
}

// Corruption returns why this replica's state must not be served, such as that a majority of the voters
// agree on a different state (protocol X4). It returns "" if the state may be served.
func (r *Replica) Corruption() string { return r.dir.CorruptionReason() }

// Fenced returns why this replica takes no part in Raft any more, or "" if it is not fenced.
func (r *Replica) Fenced() string { return r.dir.FenceReason() }

// run periodically proposes a checkpoint and compares the replicas' states, while this replica leads.
func (c *stateComparer) run(ctx context.Context, term uint64) {
	sleep.Every(ctx, c.period, func() {
		if len(c.raft.members()) == 1 { // there is nothing to compare with
			return
		}
		err := proposalError(c.leader.propose(ctx, term, &slimcppb.Command{
			Payload: &slimcppb.Command_Checkpoint{Checkpoint: &slimcppb.Checkpoint{}},
		}))
		if err != nil {
			c.limitedLogger.Warn("could not propose a checkpoint", "error", err)
			return
		}
		if sleep.For(ctx, min(checkpointHashDelay, c.period)) {
			c.compareHashes(ctx)
		}
	})
}

// memberHash is the hash of a member's state at one checkpoint.
type memberHash struct {
	member MemberStatus
	hash   []byte
}

// compareHashes compares the members' state hashes at the newest checkpoint for which at least two
// members report one. It updates the alarm in the status, and takes diverged members out of service.
func (c *stateComparer) compareHashes(ctx context.Context) {
	members := c.poller.PollAll(ctx)
	states := newestCommonHashes(members, c.hashes.list())
	diverged, alarm := findDiverged(states, members)
	c.lastDivergence.Store(&divergence{alarm: alarm, states: states})
	if alarm != "" {
		c.logger.Error("replicas have different states: replace those that cluster status names", "states", alarm)
	}
	for _, state := range diverged {
		c.takeOutOfService(ctx, state)
	}
}

// newestCommonHashes returns the members' state hashes at one checkpoint: the newest in own, the
// leader's list, for which at least two members report a hash. That may not be the last checkpoint,
// since a member can skip one. Only hashes of the same hash version are compared.
func newestCommonHashes(members []MemberStatus, own []*slimcppb.StateHash) []memberHash {
	for _, wanted := range slices.Backward(own) {
		var states []memberHash
		for _, member := range members {
			for _, hash := range member.Hashes {
				if hash.GetGeneration() == wanted.GetGeneration() && hash.GetIndex() == wanted.GetIndex() && hash.GetVersion() == wanted.GetVersion() {
					states = append(states, memberHash{member: member, hash: hash.GetHash()})
				}
			}
		}
		if len(states) > 1 {
			return states
		}
	}
	return nil
}

// findDiverged returns the members whose hash differs from the one that a majority of the voters share.
// If any hashes differ, alarm lists each member with its hash.
func findDiverged(states []memberHash, members []MemberStatus) (diverged []memberHash, alarm string) {
	if !slices.ContainsFunc(states, func(state memberHash) bool { return !bytes.Equal(state.hash, states[0].hash) }) {
		return nil, ""
	}
	voters, _ := health.CountVoters(members, func(MemberStatus) bool { return true })
	var right []byte
	agreeing := map[string]int{} // voters, by hash
	for _, state := range states {
		if !state.member.Voter {
			continue
		}
		if agreeing[string(state.hash)]++; agreeing[string(state.hash)] > voters/2 {
			right = state.hash
		}
	}
	for _, state := range states {
		alarm += fmt.Sprintf("%s %x; ", state.member.ReplicaID, state.hash[:4])
		if right != nil && !bytes.Equal(state.hash, right) {
			diverged = append(diverged, state)
		}
	}
	return diverged, alarm[:len(alarm)-2]
}

// takeOutOfService marks a diverged member's state as corrupt, so that the member stops serving it. If
// that member is the leader itself, it transfers the leadership.
func (c *stateComparer) takeOutOfService(ctx context.Context, state memberHash) {
	reason := fmt.Sprintf("the state of %s differs from that of a majority", state.member.ReplicaID)
	if state.member.ReplicaID == c.raft.ownID {
		c.dir.MarkCorrupt(reason)
		if _, term := c.leader.leadingTerm(); term != 0 {
			c.leader.suspend(term)
			c.leader.resume() // startLeadership then transfers the leadership
		}
		return
	}
	if err := sendCorruptionNotice(ctx, c.network, state.member.ReplicaID, &slimcppb.CorruptionNoticeRequest{Reason: reason}); err != nil {
		c.logger.Warn("could not notify a replica whose state differs", "replica", state.member.ReplicaID, "error", err)
	}
}

// sendCorruptionNotice notifies a replica that its state has diverged, or that it has lost log entries.
func sendCorruptionNotice(ctx context.Context, network connector, id string, notice *slimcppb.CorruptionNoticeRequest) error {
	ctx, cancel := context.WithTimeout(ctx, peers.DescribeTimeout)
	defer cancel()
	conn, err := network.ConnTo(id, false)
	if err == nil {
		_, err = slimcppb.NewReplicaServiceClient(conn).Distrust(ctx, notice)
	}
	return err
}
