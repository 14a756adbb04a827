package southbound

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/shorten"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/retry"
)

const (
	// lockoutPause follows each lockout that was proposed. Strangers can cause them, and must fill
	// neither the log nor the events.
	lockoutPause = 250 * time.Millisecond
	// lockoutRenewal is when the same lockout is proposed again, for its time.
	lockoutRenewal = 10 * time.Minute
	// maxLockoutReason bounds the reason of one, in bytes.
	maxLockoutReason = 400
)

// lockouts puts into the log whom this replica refuses or holds back (protocol A10).
type lockouts struct {
	store *fsm.Store
	ready chan struct{} // It holds a token when something may wait.

	mu      sync.Mutex
	waiting fsm.Lockouts
}

// add never blocks. It drops what the state has already.
func (l *lockouts) add(lockout *slimcppb.Lockout) {
	view := l.store.View()
	known := view.Lockouts(time.Now()).Of(lockout.GetNodeId(), lockout.GetAddress())
	same := known.GetCode() == lockout.GetCode() && known.GetHeldBack() == lockout.GetHeldBack()
	if view.ActiveSchema() < fsm.WitnessSchema || same && time.Since(time.Unix(0, known.GetUnixNanos())) < lockoutRenewal {
		return
	}
	lockout.Index = view.Index()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = view.WithLockout(l.waiting, lockout)
	sleep.Wake(l.ready)
}

// admitted drops what still waits about a node that has registered.
func (l *lockouts) admitted(nodeID, address string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = l.waiting.Admitted(nodeID, address)
}

// run proposes until the context ends. What could not be proposed waits on.
func (l *lockouts) run(ctx context.Context, propose func(context.Context, *slimcppb.Command) (fsm.Result, error)) {
	for {
		select {
		case <-l.ready:
		case <-ctx.Done():
			return
		}
		l.mu.Lock()
		batch := l.waiting
		l.mu.Unlock()
		if len(batch) == 0 {
			continue
		}
		note := &slimcppb.Command_NoteLockouts{NoteLockouts: &slimcppb.NoteLockouts{Lockouts: batch}}
		if result, err := propose(ctx, &slimcppb.Command{Schema: fsm.WitnessSchema, Payload: note}); err != nil || retriable(result.Err) {
			sleep.Wake(l.ready)
			retry.Pause(ctx, time.Second)
			continue
		}
		l.mu.Lock()
		l.waiting = l.waiting.Without(batch...)
		l.mu.Unlock()
		retry.Pause(ctx, time.Duration(len(batch))*lockoutPause)
	}
}

// countRefusal counts and reports that the node was refused.
func (st *stream) countRefusal(reason error) {
	row := refusalReason(reason)
	st.service.stats.refusals[row].Add(1)
	st.lockedOut(false, refusalReasons[row].name, reason.Error())
}

// waitsFor counts, logs and reports that the node waits for a limit.
func (st *stream) waitsFor(limit string) {
	st.limited(limit, 1, "a node waits")
	st.lockedOut(true, limit, "limits."+limit+" is reached")
}

func (st *stream) lockedOut(heldBack bool, code, reason string) {
	lockout := &slimcppb.Lockout{
		HeldBack: heldBack, Code: code, Reason: shorten.Text(strings.ToValidUTF8(reason, "?"), maxLockoutReason, "…"), ReplicaId: st.service.proposer.ReplicaID(),
	}
	if st.peer != nil {
		lockout.Address = st.peer.String()
	}
	if r := st.registration; r != nil && r.fault == nil {
		lockout.NodeId, lockout.Group = r.nodeID, r.credentials.Group
	}
	st.service.lockouts.add(lockout)
}
