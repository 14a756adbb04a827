package cluster

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/fsm"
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

// checkpoints hash the state at places in the log that all replicas share. State
// machines that differ go unnoticed for years otherwise (hashicorp/consul#8377).
type checkpoints struct {
	mu      sync.Mutex
	hashing bool
	kept    []*slimcppb.StateHash // oldest first
	alarm   string                // for the leader's status: states differ, and no majority says which is right
}

// take hashes a state beside Apply; a state that comes while one is being hashed
// is skipped. It is called by the goroutine that applies.
func (c *checkpoints) take(snapshot *fsm.Snapshot, calls *calls) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hashing {
		return
	}
	c.hashing = calls.run(func() {
		hash, info := snapshot.Hash(), snapshot.Info()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.hashing = false
		if len(c.kept) == keptCheckpoints {
			c.kept = c.kept[1:]
		}
		c.kept = append(c.kept, &slimcppb.StateHash{
			Generation: info.Generation, Index: info.Index, Version: fsm.HashVersion, Hash: hash[:],
		})
	})
}

func (c *checkpoints) hashes() []*slimcppb.StateHash {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.kept)
}

func (c *checkpoints) setAlarm(alarm string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.alarm = alarm
}

// Corruption says why this replica's state must not be served, "" if it may: a
// majority of the voters agree on another one (protocol X4).
func (r *Replica) Corruption() string { return r.dir.Corruption() }

// Fenced says why this replica takes no part in Raft any more, "" if it does.
func (r *Replica) Fenced() string { return r.dir.Fenced() }

// Distrust is told to a replica whose state differs from that of the majority, or which
// has lost entries. The latter it sees itself.
func (s service) Distrust(_ context.Context, request *slimcppb.CorruptionNoticeRequest) (*slimcppb.CorruptionNoticeResponse, error) {
	reason := peer.Shorten(cmp.Or(request.GetReason(), "the leader gave no reason"))
	if confirmed := request.GetConfirmedIndex(); confirmed != 0 {
		if s.gate.LastIndex() < confirmed {
			s.dir.Fence(reason)
		}
		return &slimcppb.CorruptionNoticeResponse{}, nil
	}
	s.dir.Distrust(reason)
	return &slimcppb.CorruptionNoticeResponse{}, nil
}

// runCheckpoints compares the replicas' states while this one leads.
func (r *Replica) runCheckpoints(ctx context.Context, term uint64) {
	for range ticks(ctx, r.options.checkpointPeriod) {
		if len(r.raft.members()) == 1 { // there is nothing to compare with
			r.checkpoints.setAlarm("") // it was about members that have left
			continue
		}
		err := accepted(r.leader.propose(ctx, term, &slimcppb.Command{
			Payload: &slimcppb.Command_Checkpoint{Checkpoint: &slimcppb.Checkpoint{}},
		}))
		if err != nil {
			r.repeated.Warn("could not propose a checkpoint", "error", err)
			continue
		}
		if !sleep(ctx, min(checkpointSettle, r.options.checkpointPeriod)) {
			return
		}
		r.compareStates(ctx)
	}
}

// stateOf is what a member's state was at a checkpoint.
type stateOf struct {
	member MemberStatus
	hash   []byte
}

// compareStates looks at the newest checkpoint that most members report.
func (r *Replica) compareStates(ctx context.Context) {
	members := r.describeMembers(ctx)
	states := newestStates(members, r.checkpoints.hashes())
	diverged, alarm := judgeStates(states, members)
	r.checkpoints.setAlarm(alarm)
	if alarm != "" {
		r.logger.Error("replicas have different states: replace those that cluster status names", "states", alarm)
	}
	for _, state := range diverged {
		r.expose(ctx, state)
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
	voters := 0
	for _, member := range members {
		if member.Voter {
			voters++
		}
	}
	var right []byte
	differ := false
	for _, state := range states {
		agreeing := 0
		for _, other := range states {
			if bytes.Equal(state.hash, other.hash) {
				if other.member.Voter {
					agreeing++
				}
			} else {
				differ = true
			}
		}
		if agreeing > voters/2 {
			right = state.hash
		}
	}
	if !differ {
		return nil, ""
	}
	for _, state := range states {
		alarm += fmt.Sprintf("%s %x; ", state.member.ReplicaID, state.hash[:4])
		if right != nil && !bytes.Equal(state.hash, right) {
			diverged = append(diverged, state)
		}
	}
	return diverged, alarm[:len(alarm)-2]
}

// expose takes a member with a wrong state out of service. A leader that is the
// diverged one hands over.
func (r *Replica) expose(ctx context.Context, state stateOf) {
	reason := fmt.Sprintf("the state of %s differs from that of a majority", state.member.ReplicaID)
	if state.member.ReplicaID == r.ReplicaID() {
		r.dir.Distrust(reason)
		if _, term := r.leader.current(); term != 0 {
			r.leader.suspend(term)
			r.leader.resume() // openLeadership steps aside
		}
		return
	}
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	conn, err := r.network.ConnTo(state.member.ReplicaID, false)
	if err == nil {
		_, err = slimcppb.NewReplicaServiceClient(conn).Distrust(ctx, &slimcppb.CorruptionNoticeRequest{Reason: reason})
	}
	if err != nil {
		r.logger.Warn("could not notify a replica whose state differs", "replica", state.member.ReplicaID, "error", err)
	}
}

// tellWentBack has a replica that has lost entries leave Raft.
func (r *Replica) tellWentBack(id, reason string, must uint64) {
	ctx, cancel := context.WithTimeout(r.life.ctx, describeTimeout)
	defer cancel()
	conn, err := r.network.ConnTo(id, false)
	if err == nil {
		_, err = slimcppb.NewReplicaServiceClient(conn).Distrust(ctx, &slimcppb.CorruptionNoticeRequest{Reason: reason, ConfirmedIndex: must})
	}
	if err != nil {
		r.logger.Warn("could not notify a replica that has lost entries", "replica", id, "error", err)
	}
}
