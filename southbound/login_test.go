package southbound_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// absent judges nobody until it is back.
type absent struct{ back atomic.Bool }

func (a *absent) Authenticate(*fsm.View, southbound.Credentials) (auth.Proof, error) {
	if !a.back.Load() {
		return auth.Proof{}, fmt.Errorf("%w: nobody answers", southbound.ErrAuthUnavailable)
	}
	return auth.Proof{}, nil
}

// A node whose credentials cannot be verified yet is answered and waits: it would not come
// back after a refusal.
func TestNodeWaitsUntilItCanBeVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		judge := &absent{}
		playIn(t, southbound.Options{Authenticator: judge}, func(t *testing.T, r *rig) {
			n := r.open(true)
			n.ack()
			n.registered(n.send(registerMessage(request("a", "n"))))
			bubble.Pass(time.Minute)
			n.silent()
			judge.back.Store(true)
			if code := n.end(); code != codes.Unavailable {
				t.Errorf("stream ended with %s", code)
			}
			r.join("a", "n")
		})
	})
}
