package raftnet

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// The main loop is still writing a vote for the next term when the request to stand arrives.
func TestATimeoutNowThatBecomesStaleWhileItWaitsIsDropped(t *testing.T) {
	for _, granted := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			in, written := newInbox(nil), make(chan struct{})
			var newTerm, stood atomic.Bool
			go func() {
				for request := range in.requests {
					switch request.Command.(type) {
					case *raft.RequestVoteRequest:
						<-written
						newTerm.Store(granted)
					case *raft.TimeoutNowRequest:
						stood.Store(true)
					}
				}
			}()
			defer close(in.requests)
			if err := in.put(t.Context(), fireAndForgetRPC(&raft.RequestVoteRequest{})); err != nil {
				t.Fatal(err)
			}
			result := make(chan error)
			go func() {
				result <- in.putIf(t.Context(), fireAndForgetRPC(&raft.TimeoutNowRequest{}), func() bool { return !newTerm.Load() })
			}()
			synctest.Wait()
			close(written)
			err := <-result
			synctest.Wait()
			if stood.Load() == granted || errors.Is(err, errStaleTimeoutNow) != granted {
				t.Errorf("vote granted: %v; stood: %v; error: %v", granted, stood.Load(), err)
			}
		})
	}
}
