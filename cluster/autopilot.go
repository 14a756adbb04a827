package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// autopilotInterval is how often autopilot looks at the members, and acts, at most;
	// more often with a short stabilisation time.
	autopilotInterval = 2 * time.Second
	// stabilisationLooks is how often it looks while a replica becomes stable.
	stabilisationLooks   = 5
	minAutopilotInterval = 50 * time.Millisecond
)

// Autopilot gives votes to replicas that are well, and removes dead ones.
type Autopilot struct {
	// StabilizationTime is how long a replica must be healthy before it votes.
	StabilizationTime time.Duration
	// DeadServerCleanup removes voters that have been dead for DeadAfter, one at a
	// time, while MinQuorum voters remain and those are healthy. It also lets a replica with an
	// empty disk replace the member that it was.
	DeadServerCleanup bool
	DeadAfter         time.Duration
	MinQuorum         int
}

// pilot is what autopilot knows of this cluster. It is made for one leadership. It changes
// the members as an operator does, and needs most of membership for that.
type pilot struct {
	*membership
	ctx context.Context

	mu       sync.Mutex
	statuses map[raft.ServerID]MemberStatus
	seen     map[raft.ServerID]time.Time // when it was last heard of
	checked  time.Time                   // when all were last asked

	// These are set while such work is under way: see aside.
	removing, marking, handingOver atomic.Bool
}

// demotedNode is the type of replicas that are not to vote. It is not among those
// that the library counts as voters to be.
const demotedNode autopilot.NodeType = "demoted"

// runAutopilot looks after the members while this replica leads.
func (m *membership) runAutopilot(ctx context.Context, _ uint64) {
	p := &pilot{membership: m, ctx: ctx, statuses: map[raft.ServerID]MemberStatus{}, seen: map[raft.ServerID]time.Time{}}
	period := max(minAutopilotInterval, min(autopilotInterval, m.options.Peers.Autopilot.StabilizationTime/stabilisationLooks))
	runner := autopilot.New(guardedRaft{Raft: m.raft.Raft, pilot: p}, p,
		autopilot.WithLogger(libraryLogger(m.logger)), // which names itself,
		autopilot.WithUpdateInterval(period),
		autopilot.WithReconcileInterval(period),
		autopilot.WithPromoter(demotedPromoter{Promoter: autopilot.DefaultPromoter(), members: m}),
	)
	runner.Start(ctx)
	<-ctx.Done()
	<-runner.Stop()
}

// AutopilotConfig implements autopilot.ApplicationIntegration.
func (p *pilot) AutopilotConfig() *autopilot.Config {
	settings := p.options.Peers.Autopilot
	return &autopilot.Config{
		CleanupDeadServers:      settings.DeadServerCleanup,
		LastContactThreshold:    maxHealthyContact,
		MaxTrailingLogs:         maxHealthyLag,
		MinQuorum:               uint(max(0, settings.MinQuorum)),
		ServerStabilizationTime: settings.StabilizationTime,
	}
}

// NotifyState implements autopilot.ApplicationIntegration.
func (p *pilot) NotifyState(*autopilot.State) {}

// FetchServerStats implements autopilot.ApplicationIntegration.
func (p *pilot) FetchServerStats(_ context.Context, servers map[raft.ServerID]*autopilot.Server) map[raft.ServerID]*autopilot.ServerStats {
	stats := map[raft.ServerID]*autopilot.ServerStats{}
	// The library's deadline is half its period, which may be less than a round trip.
	ctx, cancel := context.WithTimeout(p.ctx, autopilotInterval/2)
	defer cancel()
	p.check(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	for id := range servers {
		status, ok := p.statuses[id]
		if !ok || status.BootID == "" {
			continue
		}
		stats[id] = &autopilot.ServerStats{LastContact: max(0, status.LastContact), LastTerm: status.LastTerm, LastIndex: status.LastIndex}
		if status.Problem != "" || status.LastContact < 0 && !status.Leader {
			stats[id].LastContact = time.Hour // never
		}
	}
	return stats
}

// check asks all members how they are.
func (p *pilot) check(ctx context.Context) {
	statuses := p.survey.all(ctx)
	p.handOverIfMissed(statuses)
	p.replaceMembers(statuses)
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.checked = now
	clear(p.statuses)
	for _, status := range statuses {
		id := raft.ServerID(status.ReplicaID)
		p.statuses[id] = status
		if _, ok := p.seen[id]; !ok || status.BootID != "" {
			p.seen[id] = now
		}
		p.markFailure(status, now.Sub(p.seen[id]))
	}
}

// aside does some work without holding autopilot up, unless the same kind is under way.
func (p *pilot) aside(underWay *atomic.Bool, work func()) {
	if underWay.CompareAndSwap(false, true) {
		p.life.calls.run(func() {
			defer underWay.Store(false)
			work()
		})
	}
}

// markFailure puts the failure of a member and its end into the log, from which every replica
// has its events. Lag and a single missed answer are no failures. The caller holds mu.
func (p *pilot) markFailure(status MemberStatus, unheard time.Duration) {
	view := p.store.View()
	record, known := view.Replica(status.ReplicaID)
	if !known || view.ActiveSchema() < fsm.FlowSchema || status.BootID == "" && unheard <= maxHealthyContact {
		return
	}
	mark := &slimcppb.MarkReplica{ReplicaId: status.ReplicaID}
	if status.BootID == "" || status.Corruption != "" || status.DiskProblem != "" {
		mark.Failure = status.Problem
	}
	if record.Removed || (mark.Failure == "") == (record.Failure == "") {
		return
	}
	p.aside(&p.marking, func() {
		ctx, cancel := context.WithTimeout(p.ctx, changeTimeout)
		defer cancel()
		command := &slimcppb.Command{Schema: fsm.FlowSchema, Payload: &slimcppb.Command_MarkReplica{MarkReplica: mark}}
		if err := p.leader.decide(ctx, command); err != nil {
			p.logger.Debug("could not note the health of a replica yet", "replica", status.ReplicaID, "error", err)
		}
	})
}

// KnownServers implements autopilot.ApplicationIntegration.
func (p *pilot) KnownServers() map[raft.ServerID]*autopilot.Server {
	servers := map[raft.ServerID]*autopilot.Server{}
	leader := p.raft.ownID
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, member := range p.raft.members() {
		id := raft.ServerID(member.ReplicaID)
		status, kind := autopilot.NodeAlive, autopilot.NodeVoter
		if p.isDead(id) {
			status = autopilot.NodeFailed
		}
		if !member.Voter && !p.mayVote(member.ReplicaID) {
			kind = demotedNode
		}
		servers[id] = &autopilot.Server{
			ID: id, Name: fsm.ReplicaName(member.ReplicaID), Address: raft.ServerAddress(member.Address),
			NodeStatus: status, Version: p.statuses[id].Version, RaftVersion: int(raft.ProtocolVersionMax),
			IsLeader: member.ReplicaID == leader, NodeType: kind,
		}
	}
	return servers
}

// isDead reports whether a member has not been heard of for DeadAfter. The caller
// holds mu.
func (p *pilot) isDead(id raft.ServerID) bool {
	seen, ok := p.seen[id]
	timeout := p.options.Peers.Autopilot.DeadAfter
	return ok && timeout > 0 && p.checked.Sub(seen) > timeout
}

// mayVote reports whether autopilot may give a replica a vote: not if an operator
// keeps it from voting, its id is barred, or the member that it replaces is still there.
func (m *membership) mayVote(replicaID string) bool {
	member, _ := m.raft.member(replicaID)
	_, waits := m.rival(replicaID, member.Address)
	record, ok := m.store.View().Replica(replicaID)
	return !waits && (!ok || !record.Demoted && !record.Removed)
}

// RemoveFailedServer implements autopilot.ApplicationIntegration.
func (p *pilot) RemoveFailedServer(server *autopilot.Server) {
	p.removeAside(string(server.ID), "it was dead for too long", func() error { return p.removeDead(server.ID) })
}

// removeAside runs a removal in the background, one at a time.
func (p *pilot) removeAside(id, reason string, remove func() error) {
	p.aside(&p.removing, func() {
		if err := remove(); err != nil {
			p.repeated.Warn("could not remove a dead replica", "replica", id, "error", err)
			return
		}
		p.logger.Warn("removed a dead replica", "replica", id, "reason", reason)
	})
}

// removeDead removes a member that is still dead, by the same guarded way as an
// operator, and as long as MinQuorum voters remain: the library also counts those
// that do not vote yet.
func (p *pilot) removeDead(id raft.ServerID) error {
	return p.changeNow(id, func(member Member) error {
		p.mu.Lock()
		dead := p.isDead(id)
		p.mu.Unlock()
		if !dead {
			return fmt.Errorf("%w: %s is back", ErrMembership, id)
		}
		if err := p.keepsMinQuorum(member); err != nil {
			return err
		}
		return p.takeOut(p.ctx, member)
	})
}

// keepsMinQuorum refuses to take a voter away if fewer than MinQuorum remain in
// Raft's configuration.
func (p *pilot) keepsMinQuorum(leaving Member) error {
	if !leaving.Voter {
		return nil
	}
	remaining, least := len(p.raft.voters())-1, p.options.Peers.Autopilot.MinQuorum
	if remaining < least {
		return fmt.Errorf("%w: without %s %d voters remain, and min_quorum is %d", ErrMembership, leaving.ReplicaID, remaining, least)
	}
	return nil
}

// changeNow makes a change of one member as it is now. What autopilot decides by is
// a look old: since then an operator may have removed the member, which a change by
// Raft itself would bring back.
func (p *pilot) changeNow(id raft.ServerID, change func(Member) error) error {
	if err := p.leader.leads(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(p.ctx, changeTimeout)
	defer cancel()
	if err := p.changes.lock(ctx); err != nil {
		return err
	}
	defer p.changes.unlock()
	member, ok := p.raft.member(string(id))
	switch {
	case !ok:
		return fmt.Errorf("%w: %s is no member any more", ErrUnknownReplica, id)
	case member.ReplicaID == p.raft.ownID:
		return fmt.Errorf("%w: %s leads", ErrMembership, id)
	}
	return change(member)
}

// demotedPromoter is the library's promoter, which would give votes to replicas
// that an operator has demoted or removed.
type demotedPromoter struct {
	autopilot.Promoter
	members *membership
}

func (p demotedPromoter) CalculatePromotionsAndDemotions(config *autopilot.Config, state *autopilot.State) autopilot.RaftChanges {
	changes := p.Promoter.CalculatePromotionsAndDemotions(config, state)
	changes.Promotions = slices.DeleteFunc(changes.Promotions, func(id raft.ServerID) bool { return !p.members.mayVote(string(id)) })
	return changes
}

// guardedRaft is the library as autopilot may change it: by the way of an operator's
// changes, one at a time and with deadlines. Index and address that autopilot gives
// may be old ones, and are not used.
type guardedRaft struct {
	*raft.Raft
	pilot *pilot
}

// AddVoter gives a vote to a member that may still have one.
func (g guardedRaft) AddVoter(id raft.ServerID, _ raft.ServerAddress, _ uint64, _ time.Duration) raft.IndexFuture {
	return settled{err: g.pilot.changeNow(id, func(member Member) error {
		if !g.pilot.mayVote(member.ReplicaID) {
			return fmt.Errorf("%w: %s is not to vote", ErrMembership, id)
		}
		return g.pilot.giveVote(g.pilot.ctx, member)
	})}
}

// AddNonvoter is refused: replicas ask to join.
func (g guardedRaft) AddNonvoter(id raft.ServerID, _ raft.ServerAddress, _ uint64, _ time.Duration) raft.IndexFuture {
	return settled{err: fmt.Errorf("%w: %s has not asked to join", ErrMembership, id)}
}

// DemoteVoter takes a vote if those that remain are enough.
func (g guardedRaft) DemoteVoter(id raft.ServerID, _ uint64, _ time.Duration) raft.IndexFuture {
	return settled{err: g.pilot.changeNow(id, func(member Member) error {
		if err := g.pilot.keepsMinQuorum(member); err != nil {
			return err
		}
		if err := g.pilot.survey.keepsQuorum(g.pilot.ctx, member); err != nil {
			return err
		}
		return g.pilot.takeVote(g.pilot.ctx, member)
	})}
}

// RemoveServer removes a member if it is dead.
func (g guardedRaft) RemoveServer(id raft.ServerID, _ uint64, _ time.Duration) raft.IndexFuture {
	return settled{err: g.pilot.removeDead(id)}
}

// settled is the future of a change whose outcome is known. Autopilot asks for no
// index.
type settled struct{ err error }

func (s settled) Error() error { return s.err }
func (settled) Index() uint64  { return 0 }
