package southbound_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// The end of a session is proposed until it is committed, by a bounded number of
// proposals at a time, and once for who adds it twice.
func TestLostSessionsAreEndedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers, sessions = 2, 10
		var mu sync.Mutex
		under, most := 0, 0
		tries := map[uint64]int{}
		var ended []uint64
		propose := func(_ context.Context, command *slimcppb.Command) (fsm.Result, error) {
			counter := command.GetSessionLost().GetSession().GetCounter()
			mu.Lock()
			under++
			most = max(most, under)
			tries[counter]++
			try := tries[counter]
			mu.Unlock()
			bubble.Pass(time.Millisecond)
			mu.Lock()
			defer mu.Unlock()
			under--
			switch try {
			case 1:
				return fsm.Result{}, errors.New("no leader")
			case 2:
				return fsm.Result{Err: fsm.ErrStaleGeneration}, nil
			case 3:
				return fsm.Result{Err: fsm.ErrNotInitialised}, nil
			case 4:
				return fsm.Result{Err: fsm.ErrInvalid}, errors.New("it is unknown whether that is so")
			}
			ended = append(ended, counter)
			return fsm.Result{}, nil
		}
		lost := southbound.NewLostSessions(t.Context(), fsm.New(), workers, propose)
		for range 2 {
			for i := range uint64(sessions) {
				lost.Add(fsm.SessionName{ReplicaID: "r", BootID: "b", Counter: i + 1}, slimcppb.LossReason_LOSS_REASON_ENDED)
			}
		}
		if lost.Len() != sessions {
			t.Errorf("%d ends wait, want %d", lost.Len(), sessions)
		}
		lost.Wait()
		slices.Sort(ended)
		if !slices.Equal(ended, []uint64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}) || lost.Len() != 0 {
			t.Errorf("ended %v, %d wait", ended, lost.Len())
		}
		lost.Add(fsm.SessionName{ReplicaID: "r", BootID: "b", Counter: sessions + 1}, slimcppb.LossReason_LOSS_REASON_ENDED)
		lost.Wait()
		if len(ended) != sessions+1 || lost.Len() != 0 {
			t.Errorf("behind all others: ended %v, %d wait", ended, lost.Len())
		}
		if most > workers {
			t.Errorf("%d proposals at a time, want at most %d", most, workers)
		}
	})
}

// A proposal that hangs is given up, and made again.
func TestLostSessionIsProposedAgainInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := fsm.SessionName{ReplicaID: "r", BootID: "b", Counter: 7}
		tries, begun := 0, time.Now()
		lost := southbound.NewLostSessions(t.Context(), fsm.New(), 1, func(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
			want := &slimcppb.SessionLost{Session: name.Proto(), Reason: slimcppb.LossReason_LOSS_REASON_UNREACHABLE}
			if got := command.GetSessionLost(); !proto.Equal(got, want) {
				t.Errorf("proposed is %v, want %v", got, want)
			}
			if tries++; tries == 1 {
				<-ctx.Done()
			}
			return fsm.Result{}, ctx.Err()
		})
		lost.Add(name, slimcppb.LossReason_LOSS_REASON_UNREACHABLE)
		lost.Wait()
		if took := time.Since(begun); tries != 2 || took > 10*time.Second {
			t.Errorf("%d tries in %s", tries, took)
		}
	})
}

// A queue whose context has ended does not go on proposing.
func TestLostSessionsEndWithTheirContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		lost := southbound.NewLostSessions(ctx, fsm.New(), 1, func(context.Context, *slimcppb.Command) (fsm.Result, error) {
			return fsm.Result{}, errors.New("no leader")
		})
		for i := range uint64(1000) {
			lost.Add(fsm.SessionName{ReplicaID: "r", BootID: "b", Counter: i + 1}, slimcppb.LossReason_LOSS_REASON_ENDED)
		}
		bubble.Pass(time.Minute)
		cancel()
		begun := time.Now()
		lost.Wait()
		if waited := time.Since(begun); waited > 0 {
			t.Errorf("it went on for %s", waited)
		}
	})
}
