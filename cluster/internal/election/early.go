package election

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A follower tries more than once to begin an early election, since a dying leader closes its sockets
// one after the other, and a busy voter notices that late. The delay between two tries doubles from
// minRetryDelay up to maxRetryDelay.
const (
	minRetryDelay = time.Millisecond
	maxRetryDelay = 16 * time.Millisecond
)

// State is a replica's Raft state at one moment.
type State struct {
	Term                uint64
	Leader              string // empty if the replica knows no leader
	LastTerm, LastIndex uint64 // the term and the index of the replica's last log entry
	Voters              []string
	// FitToLead is true if the replica would make a good leader: it can write its log, is in service,
	// and is not shutting down.
	FitToLead bool
	// SlowDisk is true if the replica's latest write was slow. Every change waits for a leader's disk.
	SlowDisk bool
}

// Raft is what early elections need from this replica's Raft node and transport.
type Raft interface {
	State() State
	// Connected reports whether a replica has a Raft connection to this one.
	Connected(id string) bool
	// Disconnected returns a channel that is signalled whenever Connected may have become false for
	// some replica.
	Disconnected() <-chan struct{}
	// Stand begins an election, and reports whether it did. It does not if the given leader of that
	// term has reconnected or been replaced.
	Stand(ctx context.Context, leader string, term uint64) bool
}

// Peers is how early elections reach the other replicas.
type Peers interface {
	// RefusesConnections reports whether a replica's port refuses connections. A timeout does not count as a refusal.
	RefusesConnections(ctx context.Context, id string) bool
	// VoterAgrees reports whether a voter agrees that this replica stands for election. An unreachable
	// voter does not agree.
	VoterAgrees(ctx context.Context, voter string, request *slimcppb.MayStandRequest) bool
}

// Options are what early elections need of their replica.
type Options struct {
	ID    string
	Raft  Raft
	Peers Peers
	// Timeout is how long a follower tries to begin an early election. It equals Raft's heartbeat
	// timeout, after which Raft begins an election itself.
	Timeout time.Duration
	Logger  hclog.Logger
}

// Early begins elections before Raft's timeouts expire, and answers other voters that want to begin one.
type Early struct {
	Options
	startedCount atomic.Uint64

	mu sync.Mutex
	// lastDecision ensures that a replica either stands for election or agrees to another candidate,
	// never both. Since a candidate needs the agreement of all voters, no two stand against each other
	// and split the vote.
	lastDecision standDecision
}

// standDecision is a voter's choice in one term: to stand itself, or to agree to another candidate.
type standDecision struct {
	stands bool
	term   uint64
	// expiresAt is when every candidate that this decision affects has given up. A decision must
	// expire: after a false alarm the leader continues in the same term, and when it really dies
	// another voter may have the best log.
	expiresAt time.Time
}

// New returns a replica's side of early elections. It answers other voters at once, but stands only
// while Run is running.
func New(options Options) *Early { return &Early{Options: options} }

// StartedCount returns how many early elections this replica has begun.
func (e *Early) StartedCount() uint64 { return e.startedCount.Load() }

// Run tries to begin an early election whenever the leader's last connection to this replica ends. It
// returns when the context ends.
func (e *Early) Run(ctx context.Context) {
	for {
		select {
		case <-e.Raft.Disconnected():
			e.replaceLeader(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// replaceLeader tries to stand for election, for as long as this replica follows a leader that has no
// connection to it, and for Timeout at most.
func (e *Early) replaceLeader(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	for delay := minRetryDelay; ; delay = min(2*delay, maxRetryDelay) {
		state := e.Raft.State()
		if !e.canStand(state) || e.Raft.Connected(state.Leader) {
			return
		}
		if e.Peers.RefusesConnections(ctx, state.Leader) && e.allVotersAgree(ctx, state) && e.tryRecordDecision(state.Term, true) {
			if e.Raft.Stand(ctx, state.Leader, state.Term) {
				e.startedCount.Add(1)
				e.Logger.Warn("the leader's port refuses every voter: standing for election at once", "leader", state.Leader, "term", state.Term)
			}
			return
		}
		if !sleep.For(ctx, delay) {
			return
		}
	}
}

// canStand reports whether this replica is a voter that is fit to lead and follows a leader, in a
// cluster that could elect it without that leader's vote.
func (e *Early) canStand(state State) bool {
	follows := state.Leader != "" && state.Leader != e.ID
	return follows && state.FitToLead && slices.Contains(state.Voters, e.ID) && len(state.Voters) > 2
}

// allVotersAgree reports whether all other voters but the leader agree that this replica stands. It calls
// them concurrently.
func (e *Early) allVotersAgree(ctx context.Context, state State) bool {
	request := &slimcppb.MayStandRequest{
		LeaderId: state.Leader, Term: state.Term, LastIndex: state.LastIndex, LastTerm: state.LastTerm, SlowDisk: state.SlowDisk,
	}
	ctx, refuse := context.WithCancel(ctx)
	defer refuse()
	var asking sync.WaitGroup
	for _, voter := range state.Voters {
		if voter == e.ID || voter == state.Leader {
			continue
		}
		asking.Go(func() {
			if !e.Peers.VoterAgrees(ctx, voter, request) {
				refuse()
			}
		})
	}
	asking.Wait()
	return ctx.Err() == nil
}

// AgreesToCandidate reports whether this replica agrees that the candidate stands for election.
func (e *Early) AgreesToCandidate(ctx context.Context, candidate string, request *slimcppb.MayStandRequest) bool {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	// Repeat the local checks after the dial of the leader's port, since the leader may connect meanwhile.
	return e.passesLocalChecks(candidate, request) && e.Peers.RefusesConnections(ctx, request.GetLeaderId()) &&
		e.passesLocalChecks(candidate, request) && e.tryRecordDecision(request.GetTerm(), false)
}

// passesLocalChecks reports whether this replica could agree to the candidate, by all checks that need no dial.
func (e *Early) passesLocalChecks(candidate string, request *slimcppb.MayStandRequest) bool {
	leader := request.GetLeaderId()
	// Check the leader's connections before reading this replica's last log entry: once they have
	// ended, the log can grow only by a write that a slow disk has not finished.
	if leader == e.ID || e.Raft.Connected(leader) {
		return false
	}
	state := e.Raft.State()
	if state.Term != request.GetTerm() || state.Leader != "" && state.Leader != leader {
		return false
	}
	if !slices.Contains(state.Voters, leader) || !slices.Contains(state.Voters, candidate) {
		return false
	}
	if order := cmp.Or(cmp.Compare(request.GetLastTerm(), state.LastTerm), cmp.Compare(request.GetLastIndex(), state.LastIndex)); order != 0 {
		return order > 0
	}
	switch {
	case !e.canStand(state):
		return true
	case request.GetSlowDisk() != state.SlowDisk:
		return state.SlowDisk
	}
	return candidate < e.ID
}

// tryRecordDecision records the decision to stand, or to let another voter stand. It returns false if the
// opposite decision for this term has not expired yet.
func (e *Early) tryRecordDecision(term uint64, stands bool) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	if last := e.lastDecision; last.term == term && last.stands != stands && now.Before(last.expiresAt) {
		return false
	}
	e.lastDecision = standDecision{stands: stands, term: term, expiresAt: now.Add(e.Timeout)}
	return true
}
