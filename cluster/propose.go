package cluster

import (
	"context"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/propose"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// MaxCommandBytes bounds an encoded command. Longer lists are proposed in pieces.
const MaxCommandBytes = propose.MaxCommandBytes

// proposals is where commands go: a propose.Proposer or a propose.Router.
type proposals interface {
	Propose(ctx context.Context, command *slimcppb.Command, wait bool) (fsm.Result, error)
	Stop(cause error)
}

// propose is Propose; with wait it waits for room.
func (r *Replica) propose(ctx context.Context, command *slimcppb.Command, wait bool) (result fsm.Result, err error) {
	begun := time.Now()
	defer func() { r.leader.commands.count(command, begun, result, err) }()
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	return exported(r.proposals.Propose(ctx, command, wait))
}

// Propose puts a command into the log and returns what Apply answered; an error
// of the command itself is in the result. It fills in generation (protocol X3)
// and schema if they are 0; the leader stamps time and seed (protocol D6). A
// replica that does not lead sends it to the leader. When too much is in flight
// it waits; one of several replicas waits for a leader too, at most 5 s. The
// context's deadline, or 10 s, bounds all of it. An error that is
// ErrUnknownOutcome leaves open whether the command takes effect; any other error
// means that it was not proposed.
func (r *Replica) Propose(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
	return r.propose(ctx, command, true)
}

// ProposeNow is Propose for callers that can be told to come back later: it
// returns ErrOverloaded when too much is in flight (protocol X1).
func (r *Replica) ProposeNow(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
	return r.propose(ctx, command, false)
}

// ProposeAsLeader proposes what was decided by the leadership of the given term.
// It sets the command's term, and returns ErrNotLeader at once if that
// leadership is over. Should it end later, Apply drops the command with
// fsm.ErrStaleTerm (protocol C14). It is never forwarded.
func (r *Replica) ProposeAsLeader(ctx context.Context, term uint64, command *slimcppb.Command) (fsm.Result, error) {
	return r.leader.propose(ctx, term, command)
}
