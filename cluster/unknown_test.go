package cluster_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Whether an entry of a leader that is cut off takes effect the next leader decides.
// A command without a request id must not be proposed once more meanwhile: it might
// take effect twice. The caller is told that its outcome is not known.
func TestUnknownOutcomeIsNotProposedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		// The leader is cut off when the command enters its log. Before that a command may wait
		// behind a probe, and then it is safe to propose it again.
		cutOff := sync.OnceFunc(func() { e.network.isolate("a", true) })
		e.formWatched(func(command *slimcppb.Command) {
			if command.GetRegisterNode() != nil {
				cutOff()
			}
		})
		old := e.replicas["a"]
		ended := make(chan error, 1)
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			_, err := old.Propose(ctx, register(1))
			ended <- err
		}()
		eventually(t, "another one leads", func() bool {
			for _, name := range []string{"b", "c"} {
				if leading, _ := e.replicas[name].Leadership(); leading {
					return true
				}
			}
			return false
		})
		e.network.isolate("a", false)
		select {
		case err := <-ended:
			if _, typed := errors.AsType[*cluster.UnknownOutcomeError](err); !typed || !errors.Is(err, cluster.ErrUnknownOutcome) {
				t.Errorf("a proposal of a leader that was cut off: %v, want an unknown outcome", err)
			}
		case <-time.After(2 * timeout):
			t.Fatal("the proposal did not end")
		}
		last := propose(t, old, register(2))
		for name, replica := range e.replicas {
			if !reaches(replica, last.Index, timeout) {
				t.Fatalf("%s does not follow", name)
			}
			if hasNode(replica.View(), 1) {
				t.Errorf("%s: the command was proposed once more", name)
			}
		}
	})
}
