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

// A follower tries more than once, since a dying process closes its sockets one after the other,
// and a busy voter notices late. The pause between two tries doubles from the first to the longest.
const (
	firstPause   = time.Millisecond
	longestPause = 16 * time.Millisecond
)

// State is a replica's place in Raft at one moment.
type State struct {
	Term                uint64
	Leader              string // It is empty if the replica knows none.
	LastTerm, LastIndex uint64 // They describe the last entry of its log.
	Voters              []string
	// Fit says that the replica would make a good leader: it can write, and is not about to stop.
	Fit bool
}

// Raft is this replica's own part in Raft.
type Raft interface {
	State() State
	// Connected reports whether a replica has a Raft connection to this one.
	Connected(id string) bool
	// Disconnected gets a token when the last Raft connection of any replica has ended.
	Disconnected() <-chan struct{}
	// Stand begins an election, unless the leader of that term has returned or been replaced.
	Stand(ctx context.Context, leader string, term uint64) bool
}

// Peers are the other replicas.
type Peers interface {
	// Refuses reports whether a replica's port refuses connections. Silence is no refusal.
	Refuses(ctx context.Context, id string) bool
	// MayStand reports whether a voter agrees. One that cannot be asked does not.
	MayStand(ctx context.Context, voter string, request *slimcppb.MayStandRequest) bool
}

// Options are what early elections need of their replica.
type Options struct {
	ID    string
	Raft  Raft
	Peers Peers
	// Patience is how long a follower tries. It is Raft's heartbeat timeout, after which Raft acts itself.
	Patience time.Duration
	Logger   hclog.Logger
}

// Early begins elections before their time, and answers the voters that want to.
type Early struct {
	Options
	begun atomic.Uint64

	mu sync.Mutex
	// A replica either stands or agrees to others, never both. Since a candidate needs the
	// agreement of all, no two stand against each other and split the vote.
	choice choice
}

// choice is what a voter has decided about the leader of a term.
type choice struct {
	stands bool
	term   uint64
	// until is when all who were told have given up. After a false alarm the leader goes on in
	// the same term, and at its real end another voter may have the best log.
	until time.Time
}

// New returns a replica's part in early elections. It answers at once, and stands during Run.
func New(options Options) *Early { return &Early{Options: options} }

// Begun returns how many early elections this replica has begun.
func (e *Early) Begun() uint64 { return e.begun.Load() }

// Run watches the leader's connections until the context ends.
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

// replaceLeader tries to stand for as long as this replica follows a leader without a connection.
func (e *Early) replaceLeader(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, e.Patience)
	defer cancel()
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		state := e.Raft.State()
		if !e.isCandidate(state) || e.Raft.Connected(state.Leader) {
			return
		}
		if e.Peers.Refuses(ctx, state.Leader) && e.allAgree(ctx, state) && e.choose(state.Term, true) {
			if e.Raft.Stand(ctx, state.Leader, state.Term) {
				e.begun.Add(1)
				e.Logger.Warn("the leader's port refuses every voter: standing for election at once", "leader", state.Leader, "term", state.Term)
			}
			return
		}
		if !sleep.For(ctx, pause) {
			return
		}
	}
}

// isCandidate reports whether this replica is a fit voter that follows a leader, and could be
// elected without that leader's vote.
func (e *Early) isCandidate(state State) bool {
	follows := state.Leader != "" && state.Leader != e.ID
	return follows && state.Fit && slices.Contains(state.Voters, e.ID) && len(state.Voters) > 2
}

// allAgree asks all voters but the leader at the same time.
func (e *Early) allAgree(ctx context.Context, state State) bool {
	request := &slimcppb.MayStandRequest{LeaderId: state.Leader, Term: state.Term, LastIndex: state.LastIndex, LastTerm: state.LastTerm}
	ctx, refuse := context.WithCancel(ctx)
	defer refuse()
	var asking sync.WaitGroup
	for _, voter := range state.Voters {
		if voter == e.ID || voter == state.Leader {
			continue
		}
		asking.Go(func() {
			if !e.Peers.MayStand(ctx, voter, request) {
				refuse()
			}
		})
	}
	asking.Wait()
	return ctx.Err() == nil
}

// Agrees answers a voter that asks whether it may stand.
func (e *Early) Agrees(ctx context.Context, candidate string, request *slimcppb.MayStandRequest) bool {
	ctx, cancel := context.WithTimeout(ctx, e.Patience)
	defer cancel()
	// The port is dialled anew for each question, and the leader may connect meanwhile.
	return e.mayAgree(candidate, request) && e.Peers.Refuses(ctx, request.GetLeaderId()) &&
		e.mayAgree(candidate, request) && e.choose(request.GetTerm(), false)
}

// mayAgree checks all that this replica knows without a dial.
func (e *Early) mayAgree(candidate string, request *slimcppb.MayStandRequest) bool {
	leader := request.GetLeaderId()
	// The connections come first: once they have ended, the log grows no more.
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
	return candidate < e.ID || !e.isCandidate(state)
}

// choose decides to stand, or to leave that to others. It returns false if this replica has
// just decided the opposite.
func (e *Early) choose(term uint64, stands bool) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	if last := e.choice; last.term == term && last.stands != stands && now.Before(last.until) {
		return false
	}
	e.choice = choice{stands: stands, term: term, until: now.Add(e.Patience)}
	return true
}
