package filecall

import (
	"errors"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestAHungFileCostsOneCallAndOneWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls, release := 0, make(chan struct{})
		call := func() error { calls++; <-release; return io.EOF }
		began := time.Now()
		for range 2 {
			var callers sync.WaitGroup
			for range 100 {
				callers.Go(func() {
					if err := Run("file", Timeout, call); !errors.Is(err, ErrHung) {
						t.Errorf("while it hangs: %v", err)
					}
				})
			}
			callers.Wait()
		}
		if err := Run("another file", Timeout, func() error { return nil }); err != nil {
			t.Errorf("another file: %v", err)
		}
		close(release)
		synctest.Wait()
		if waited := time.Since(began); calls != 1 || waited != Timeout {
			t.Errorf("%d calls have begun, and the callers have waited for %v", calls, waited)
		}
		if err := Run("file", Timeout, call); !errors.Is(err, io.EOF) {
			t.Errorf("once it answers: %v", err)
		}
		if synctest.Wait(); len(queues) > 0 {
			t.Errorf("queues are left: %v", queues)
		}
	})
}

func TestCallsWithOneKeyRunOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var callers sync.WaitGroup
		for range 2 {
			callers.Go(func() {
				if err := Run("file", Timeout, func() error { <-time.After(Timeout - time.Second); return nil }); err != nil {
					t.Errorf("the wait for its turn has cost a call its time: %v", err)
				}
			})
		}
		if callers.Wait(); time.Since(began) != 2*(Timeout-time.Second) {
			t.Errorf("two calls took %v", time.Since(began))
		}
	})
}

type closer struct{ closed bool }

func (c *closer) Close() error { c.closed = true; return nil }

func TestOnlyALateResultIsClosed(t *testing.T) {
	for _, takes := range []time.Duration{0, Timeout, 2 * Timeout} {
		synctest.Test(t, func(t *testing.T) {
			opened := &closer{}
			got, err := Get("file", Timeout, func() (*closer, error) { <-time.After(takes); return opened, nil })
			<-time.After(2 * Timeout)
			if synctest.Wait(); opened.closed != (err != nil) || opened.closed == (got == opened) {
				t.Errorf("a call of %v: got %v, %v, and closed is %v", takes, got, err, opened.closed)
			}
		})
	}
}
