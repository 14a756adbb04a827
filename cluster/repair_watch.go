package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// repairWatch stops a running replica that needs a repair, but only after a leader has confirmed that the
// cluster can do without it. Until then its memory may have the last copy of the state.
type repairWatch struct {
	*membership
	logIsDamaged func() bool

	// obstacle is why the last attempt has not begun a repair; nil while none is needed.
	obstacle atomic.Pointer[error]
	// lastWitness is what the replica knew to be committed when it stopped. Its log may be gone by now.
	lastWitness atomic.Pointer[slimcppb.Witness]
}

// run looks for the faults that keep a replica out of Raft, until the context ends.
func (w *repairWatch) run(ctx context.Context) {
	sleep.EveryAligned(ctx, fileCheckPeriod, func() {
		switch cause := w.findCause(); {
		case cause != nil && w.life.failure() == nil:
			w.stopIfConfirmed(ctx, cause)
		case cause == nil && !w.logIsDamaged():
			w.obstacle.Store(nil)
		}
	})
}

// describeObstacle returns why a replica that needs a repair does not begin one, or "". A replica that may
// have the only copy of a change says so as its fault.
func (w *repairWatch) describeObstacle() string {
	switch obstacle := w.obstacle.Load(); {
	case obstacle == nil || errors.Is(*obstacle, datadir.ErrMayBeOnlyCopy):
		return ""
	case errors.Is(*obstacle, ErrNoConfirmation):
		return "its repair waits: " + (*obstacle).Error()
	default:
		return "it does not repair itself: " + (*obstacle).Error()
	}
}

func (w *repairWatch) findCause() error {
	switch gone, fence := w.dir.Log.Gone(), w.dir.FenceReason(); {
	case gone != nil:
		return raftlog.DamageIn(gone) // A file that is only out of reach causes no repair.
	case fence != "":
		return errors.New(fence)
	}
	// An image from before a removal lacks the membership key that the removal has made.
	if refusal := w.dials.LastingRefusal(); refusal != "" && w.raft.leaderID() == "" {
		return errs.FromRemote(refusal, peer.ErrKeyRefused)
	}
	return nil
}

// stopIfConfirmed asks the leader once, and reports whether it has stopped the replica.
func (w *repairWatch) stopIfConfirmed(ctx context.Context, cause error) bool {
	witness := w.dir.Witness(w.store.View().Generation())
	answer, err := w.ask(ctx, witness, cause)
	if lacks := peer.Shorten(answer.GetLacks()); lacks != "" {
		err = errors.Join(fmt.Errorf("%w: %s", datadir.ErrMayBeOnlyCopy, lacks), w.dir.KeepAsOnlyCopy(lacks))
	}
	if err != nil {
		if ctx.Err() == nil {
			w.obstacle.Store(&err)
			if errors.Is(err, ErrNoConfirmation) {
				w.limitedLogger.Warn("this replica waits for a leader to confirm its repair", "reason", err)
			} else {
				w.limitedLogger.Warn("this replica does not repair itself", "reason", err)
			}
		}
		return false
	}
	if !errors.Is(cause, ErrStoreFailed) {
		cause = raftlog.Damaged(fmt.Errorf("%w: %w", ErrStoreFailed, cause))
	}
	w.lastWitness.Store(witness)
	w.life.fail(cause)
	return true
}

func (w *repairWatch) ask(ctx context.Context, witness *slimcppb.Witness, cause error) (*slimcppb.ConfirmRepairResponse, error) {
	if err := w.dir.CheckMayRepair(); err != nil {
		return nil, err
	}
	if w.leader.checkLeading() == nil {
		if err := w.findAnotherLeader(ctx); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNoConfirmation, err)
		}
	}
	peers := w.options.Peers
	contacts := &repairContacts{own: peers.Advertise}
	for _, member := range w.raft.otherMembers() {
		contacts.add(member.Address)
	}
	contacts.add(peers.Join...)
	request := &slimcppb.ConfirmRepairRequest{
		Caller: &slimcppb.JoinRequest{
			ReplicaId: w.raft.ownID, BootId: w.bootID, Advertise: peers.Advertise, Version: w.options.Version, Schema: w.store.Schema(),
		},
		ClusterId: w.dir.OwnOrJoiningClusterID(), Cause: peer.Shorten(cause.Error()), Witness: witness,
	}
	if !w.dir.Log.IsDeleted() { // Otherwise its room is free only when the process has ended.
		request.FreeBytes = w.dir.FreeBytes()
	}
	return askForRepair(ctx, w.network, contacts.list(), request)
}

// findAnotherLeader hands the leadership over, since a replica cannot confirm its own repair.
func (w *repairWatch) findAnotherLeader(ctx context.Context) error {
	if err := w.poller.checkMajorityWithout(ctx, w.raft.ownID); err != nil {
		return err
	}
	if err := w.stepDown(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	return w.readiness.wait(ctx)
}
