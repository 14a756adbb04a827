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
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// checkpointPeriod is how often replicas compare their states (protocol X4).
	checkpointPeriod = time.Minute
	// checkpointSettle is how long after a checkpoint the leader asks for the
	// hashes.
	checkpointSettle = 2 * time.Second
	// keptCheckpoints are remembered.
	keptCheckpoints = 4
)

// stateHashes are those of the state at places in the log that all replicas share.
type stateHashes struct {
	mu      sync.Mutex
	hashing bool
	kept    []*slimcppb.StateHash // oldest first
}

// take hashes a state beside Apply; a state that comes while one is being hashed
// is skipped. It is called by the goroutine that applies.
func (h *stateHashes) take(snapshot *fsm.Snapshot, calls *calls) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.hashing {
		return
	}
	h.hashing = calls.run(func() {
		hash, info := snapshot.Hash(), snapshot.Info()
		h.mu.Lock()
		defer h.mu.Unlock()
		h.hashing = false
		if len(h.kept) == keptCheckpoints {
			h.kept = h.kept[1:]
		}
		h.kept = append(h.kept, &slimcppb.StateHash{
			Generation: info.Generation, Index: info.Index, Version: fsm.HashVersion, Hash: hash[:],
		})
	})
}

func (h *stateHashes) list() []*slimcppb.StateHash {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.kept)
}

// checkpoints compare the replicas' states. State machines that differ go unnoticed for
// years otherwise (hashicorp/consul#8377).
type checkpoints struct {
	raft             consensus
	dir              *datadir.Dir
	leader           *leader
	survey           *survey
	network          connector
	hashes           *stateHashes
	period           time.Duration
	logger, repeated hclog.Logger

	alarm atomic.Value // string, for the leader's status: which states differ
}

// Corruption says why this replica's state must not be served, "" if it may: a
// majority of the voters agree on another one (protocol X4).
func (r *Replica) Corruption() string { return r.dir.Corruption() }

// Fenced says why this replica takes no part in Raft any more, "" if it does.
func (r *Replica) Fenced() string { return r.dir.Fenced() }

// run compares the replicas' states while this one leads.
func (c *checkpoints) run(ctx context.Context, term uint64) {
	sleep.Every(ctx, c.period, func() {
		if len(c.raft.members()) == 1 { // there is nothing to compare with
			c.alarm.Store("") // it was about members that have left
			return
		}
		err := accepted(c.leader.propose(ctx, term, &slimcppb.Command{
			Payload: &slimcppb.Command_Checkpoint{Checkpoint: &slimcppb.Checkpoint{}},
		}))
		if err != nil {
			c.repeated.Warn("could not propose a checkpoint", "error", err)
			return
		}
		if sleep.For(ctx, min(checkpointSettle, c.period)) {
			c.compare(ctx)
		}
	})
}

// stateOf is what a member's state was at a checkpoint.
type stateOf struct {
	member MemberStatus
	hash   []byte
}

// compare looks at the newest checkpoint that most members report.
func (c *checkpoints) compare(ctx context.Context) {
	members := c.survey.all(ctx)
	states := newestStates(members, c.hashes.list())
	diverged, alarm := judgeStates(states, members)
	c.alarm.Store(alarm)
	if alarm != "" {
		c.logger.Error("replicas have different states: replace those that cluster status names", "states", alarm)
	}
	for _, state := range diverged {
		c.takeOut(ctx, state)
	}
}

// newestStates returns the states at the leader's newest checkpoint. Only hashes
// of one version are compared, and a member may have skipped one.
func newestStates(members []MemberStatus, own []*slimcppb.StateHash) []stateOf {
	for _, wanted := range slices.Backward(own) {
		var states []stateOf
		for _, member := range members {
			for _, hash := range member.Hashes {
				if hash.GetGeneration() == wanted.GetGeneration() && hash.GetIndex() == wanted.GetIndex() && hash.GetVersion() == wanted.GetVersion() {
					states = append(states, stateOf{member: member, hash: hash.GetHash()})
				}
			}
		}
		if len(states) > 1 {
			return states
		}
	}
	return nil
}

// judgeStates returns the members against whose state a majority of the voters
// agree, and, when states differ, a line that says which.
func judgeStates(states []stateOf, members []MemberStatus) (diverged []stateOf, alarm string) {
	if !slices.ContainsFunc(states, func(state stateOf) bool { return !bytes.Equal(state.hash, states[0].hash) }) {
		return nil, ""
	}
	voters, _ := countVoters(members, func(MemberStatus) bool { return true })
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

// takeOut takes a member with a wrong state out of service. A leader that is the
// diverged one hands over.
func (c *checkpoints) takeOut(ctx context.Context, state stateOf) {
	reason := fmt.Sprintf("the state of %s differs from that of a majority", state.member.ReplicaID)
	if state.member.ReplicaID == c.raft.ownID {
		c.dir.Distrust(reason)
		if _, term := c.leader.current(); term != 0 {
			c.leader.suspend(term)
			c.leader.resume() // leader.open steps aside
		}
		return
	}
	if err := sendVerdict(ctx, c.network, state.member.ReplicaID, &slimcppb.CorruptionNoticeRequest{Reason: reason}); err != nil {
		c.logger.Warn("could not notify a replica whose state differs", "replica", state.member.ReplicaID, "error", err)
	}
}

// sendVerdict tells a replica that its state differs, or that it has lost entries.
func sendVerdict(ctx context.Context, network connector, id string, verdict *slimcppb.CorruptionNoticeRequest) error {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	conn, err := network.ConnTo(id, false)
	if err == nil {
		_, err = slimcppb.NewReplicaServiceClient(conn).Distrust(ctx, verdict)
	}
	return err
}
