package propose

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
)

// Callers come, wait, give up and go in any order: the bounds hold, nobody who
// is patient is forgotten, and nothing stays taken. It needs no bubble, and the
// race detector sometimes crashes over a hundred of them.
// This guards against the fault in istio/istio#35263, firezone/firezone#11493.
func TestAdmissionHoldsItsBounds(t *testing.T) {
	type caller struct {
		size                    int
		arrives, timeout, holds time.Duration
	}
	rapid.Check(t, func(rt *rapid.T) {
		milliseconds := func(name string, most int) time.Duration {
			return time.Duration(rapid.IntRange(0, most).Draw(rt, name)) * time.Millisecond
		}
		callers := rapid.SliceOfN(rapid.Custom(func(rt *rapid.T) caller {
			return caller{
				size:    rapid.IntRange(MaxProposalBytes/8, MaxProposalBytes).Draw(rt, "size"),
				arrives: milliseconds("arrives", 4), timeout: milliseconds("timeout", 8), holds: milliseconds("holds", 3),
			}
		}), 5, 30).Draw(rt, "callers")
		a := newLimiter()
		var running sync.WaitGroup
		for _, c := range callers {
			running.Go(func() {
				<-time.After(c.arrives)
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				if err := a.acquire(ctx, c.size, true); err != nil {
					if ctx.Err() == nil || !errors.Is(err, errs.ErrOverloaded) && !errors.Is(err, ctx.Err()) {
						t.Errorf("acquire: %v", err)
					}
					return
				}
				if _, bytes := a.inFlight(); bytes > MaxProposalBytes {
					t.Errorf("%d bytes in flight", bytes)
				}
				<-time.After(c.holds)
				a.release(c.size)
			})
		}
		running.Wait()
		if proposals, bytes := a.inFlight(); proposals != 0 || bytes != 0 {
			rt.Fatalf("%d proposals and %d bytes are left", proposals, bytes)
		}
		if !a.countSem.TryAcquire(MaxProposals) || !a.bytesSem.TryAcquire(MaxProposalBytes) {
			rt.Fatal("room is lost")
		}
	})
}

func TestClosedAdmissionSendsEverybodyAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newLimiter()
		if err := a.acquire(t.Context(), MaxProposalBytes, false); err != nil {
			t.Fatal(err)
		}
		var waiting sync.WaitGroup
		for range 3 {
			waiting.Go(func() {
				if err := a.acquire(t.Context(), 1, true); !errors.Is(err, errs.ErrShutdown) {
					t.Errorf("waiting: %v", err)
				}
			})
		}
		synctest.Wait()
		a.close(errs.ErrShutdown)
		waiting.Wait()
		if err := a.acquire(t.Context(), 1, true); !errors.Is(err, errs.ErrShutdown) {
			t.Errorf("late: %v", err)
		}
		a.release(MaxProposalBytes)
		if err := a.acquire(t.Context(), 1, false); !errors.Is(err, errs.ErrShutdown) {
			t.Errorf("late, with room: %v", err)
		}
	})
}
