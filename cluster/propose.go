package cluster

import (
	"context"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/propose"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// MaxCommandBytes is the maximum size of an encoded command. A caller with a longer list of changes
// splits it into several commands.
const MaxCommandBytes = propose.MaxCommandBytes

// proposalSink accepts this replica's proposals. It is a propose.Proposer on a lone replica, and
// otherwise a propose.Router.
type proposalSink interface {
	Propose(ctx context.Context, command *slimcppb.Command, wait bool) (fsm.Result, error)
	Stop(cause error)
}

// propose implements Propose and ProposeNow. If wait is true, it waits for capacity instead of
// returning ErrOverloaded.
func (r *Replica) propose(ctx context.Context, command *slimcppb.Command, wait bool) (result fsm.Result, err error) {
	begun := time.Now()
	defer func() { r.leader.commandMetrics.observe(command, begun, result, err) }()
	ctx, cancel := withDefaultDeadline(ctx)
	defer cancel()
	return r.proposals.Propose(ctx, command, wait)
}

// Propose appends a command to the log and returns the result of Apply, which includes any error of the
// command itself. It fills in the generation (protocol X3) and the schema if they are 0; the leader
// adds a timestamp and a random seed (protocol D6). A follower forwards the command to the leader.
//
// Propose waits while too much is in flight. A replica with peers also waits for a leader, for at most
// 5 s. The context's deadline, or else 10 s, bounds the whole call. After ErrUnknownOutcome the command
// may or may not take effect; any other error means that it was not proposed.
func (r *Replica) Propose(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
	return r.propose(ctx, command, true)
}

// ProposeNow is like Propose, but returns ErrOverloaded instead of waiting when too much is in flight
// (protocol X1). It serves callers that can retry later.
func (r *Replica) ProposeNow(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
	return r.propose(ctx, command, false)
}

// ProposeAsLeader proposes a command on behalf of the leadership of the given term. It sets the
// command's term, and returns ErrNotLeader at once if that leadership is over. If the leadership ends
// later, Apply drops the command with fsm.ErrStaleTerm (protocol C14). The command is never forwarded.
func (r *Replica) ProposeAsLeader(ctx context.Context, term uint64, command *slimcppb.Command) (fsm.Result, error) {
	return r.leader.propose(ctx, term, command)
}
