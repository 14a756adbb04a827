package propose

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// LeaderTimeout is how long a proposal waits for a leader.
const LeaderTimeout = 5 * time.Second

// Leader is the way to whichever replica leads.
type Leader interface {
	// Elsewhere reports whether another replica leads.
	Elsewhere() bool
	// Call calls with a connection to the leader that stands, and with a context that
	// ends when another replica leads. It returns ErrNoLeader if it could not call.
	Call(ctx context.Context, call func(context.Context, *grpc.ClientConn) error) error
	// Until calls done at once, and again whenever the leader may have changed, until it
	// returns true. False: the context ended before, or the replica stops.
	Until(ctx context.Context, done func() bool) bool
	// Missing says why there is no state to propose under. The error is an ErrNoLeader.
	Missing() error
}

// Router proposes for one of several replicas: here if this replica leads, else at the leader.
type Router struct {
	proposer  *Proposer
	forwarder *forwarder
	leader    Leader
}

// NewRouter starts a router, which runs until Stop.
func NewRouter(proposer *Proposer, leader Leader) *Router {
	return &Router{proposer: proposer, forwarder: newForwarder(leader.Call), leader: leader}
}

// Stop refuses further proposals with the cause, and cuts off those on their way to the leader.
func (r *Router) Stop(cause error) {
	r.forwarder.stop(cause)
	r.proposer.Stop(cause)
}

// Propose proposes a command, as often as mayRepeat allows within LeaderTimeout. With
// wait the first attempt waits for room; later ones always do.
func (r *Router) Propose(ctx context.Context, command *slimcppb.Command, wait bool) (fsm.Result, error) {
	if err := r.awaitState(ctx); err != nil {
		return fsm.Result{}, err
	}
	encoded, err := r.proposer.encode(command)
	if err == nil {
		err = r.proposer.limiter.acquire(ctx, len(encoded), wait)
	}
	if err != nil {
		return fsm.Result{}, err
	}
	patient, cancel := context.WithTimeout(ctx, LeaderTimeout)
	defer cancel()
	var out outcome
	var open error // of an attempt whose outcome is not known
	r.leader.Until(patient, func() bool {
		if out.err != nil { // the attempt before has used up the admission
			if out.err = r.proposer.limiter.acquire(ctx, len(encoded), true); out.err != nil {
				return true
			}
		}
		if out = r.attempt(ctx, encoded); errors.Is(out.err, errs.ErrUnknownOutcome) {
			open = out.err
		}
		return !mayRepeat(command, out.err)
	})
	return out.result, errs.StillOpen(open, out.err)
}

// mayRepeat reports whether a command is sent again after an error. What was surely not
// proposed may be, and so may what has a request id: it takes effect once (protocol X1).
func mayRepeat(command *slimcppb.Command, err error) bool {
	return errors.Is(err, errs.ErrNoLeader) || errors.Is(err, errs.ErrNotLeader) ||
		errors.Is(err, errs.ErrUnknownOutcome) && command.GetRequestId() != ""
}

// awaitState waits, as long as for a leader, until the replica has a state to decide
// under: what it proposes before would be refused for its generation (protocol X3).
func (r *Router) awaitState(ctx context.Context) error {
	hasState := func() bool { return r.proposer.store.View().Generation() != 0 }
	if hasState() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, LeaderTimeout)
	defer cancel()
	if !r.leader.Until(ctx, hasState) {
		return r.leader.Missing()
	}
	return nil
}

// attempt proposes an admitted command here, or at the leader. The admission is used up.
func (r *Router) attempt(ctx context.Context, encoded []byte) outcome {
	waiting := &proposal{encoded: encoded}
	if !r.leader.Elsewhere() {
		result, err := r.proposer.await(ctx, waiting)
		return outcome{result: result, err: err}
	}
	defer r.proposer.release(waiting)
	return r.forwarder.await(ctx, waiting)
}
