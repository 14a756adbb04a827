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

// Leader is a client of whichever replica currently leads.
type Leader interface {
	// LeadsElsewhere reports whether another replica leads.
	LeadsElsewhere() bool
	// Call runs call with a ready connection to the leader, and with a context that is cancelled when
	// another replica becomes the leader. It returns ErrNoLeader if it could not connect.
	Call(ctx context.Context, call func(context.Context, *grpc.ClientConn) error) error
	// RetryUntil calls done at once, and again whenever the leader may have changed, until done returns
	// true. It returns false if the context ends or the replica stops first.
	RetryUntil(ctx context.Context, done func() bool) bool
	// NoStateError returns an ErrNoLeader that explains why this replica cannot propose yet: it is not a
	// member, or has not received the state.
	NoStateError() error
}

// Router proposes commands for a replica with peers: locally if this replica leads, and otherwise by
// forwarding them to the leader.
type Router struct {
	proposer  *Proposer
	forwarder *forwarder
	leader    Leader
}

// NewRouter starts a router, which runs until Stop.
func NewRouter(proposer *Proposer, leader Leader) *Router {
	return &Router{proposer: proposer, forwarder: newForwarder(leader.Call), leader: leader}
}

// Stop refuses further proposals with the cause, and cancels those that are being forwarded.
func (r *Router) Stop(cause error) {
	r.forwarder.stop(cause)
	r.proposer.Stop(cause)
}

// Propose proposes a command, and retries for up to LeaderTimeout while mayRepeat allows it. The first
// attempt waits for capacity only if wait is true; retries always wait.
func (r *Router) Propose(ctx context.Context, command *slimcppb.Command, wait bool) (fsm.Result, error) {
	if err := r.awaitFirstState(ctx); err != nil {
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
	var unknownOutcome error // the error of an attempt whose outcome is not known
	r.leader.RetryUntil(patient, func() bool {
		if out.err != nil { // a retry: acquire capacity again, since the previous attempt has released it
			if out.err = r.proposer.limiter.acquire(ctx, len(encoded), true); out.err != nil {
				return true
			}
		}
		if out = r.proposeOnce(ctx, encoded); errors.Is(out.err, errs.ErrUnknownOutcome) {
			unknownOutcome = out.err
		}
		return !mayRepeat(command, out.err)
	})
	return out.result, errs.PreferUnknownOutcome(unknownOutcome, out.err)
}

// mayRepeat reports whether a command may be sent again after an error. It may if it was certainly not
// proposed, or if it has a request id, which makes it take effect only once (protocol X1).
func mayRepeat(command *slimcppb.Command, err error) bool {
	return errors.Is(err, errs.ErrNoLeader) || errors.Is(err, errs.ErrNotLeader) ||
		errors.Is(err, errs.ErrUnknownOutcome) && command.GetRequestId() != ""
}

// awaitFirstState waits for up to LeaderTimeout until this replica has received the cluster's state. A
// command proposed before that would lack the state's generation, and be rejected (protocol X3).
func (r *Router) awaitFirstState(ctx context.Context) error {
	hasState := func() bool { return r.proposer.store.View().Generation() != 0 }
	if hasState() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, LeaderTimeout)
	defer cancel()
	if !r.leader.RetryUntil(ctx, hasState) {
		return r.leader.NoStateError()
	}
	return nil
}

// proposeOnce proposes a command once, locally or at the leader. The caller must have acquired capacity
// for the command from the limiter; proposeOnce releases it.
func (r *Router) proposeOnce(ctx context.Context, encoded []byte) outcome {
	waiting := &proposal{encoded: encoded}
	if !r.leader.LeadsElsewhere() {
		result, err := r.proposer.enqueueAndWait(ctx, waiting)
		return outcome{result: result, err: err}
	}
	defer r.proposer.releaseCapacity(waiting)
	return r.forwarder.forwardAndWait(ctx, waiting)
}
