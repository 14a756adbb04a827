package process

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestSurveyTellsOfASiteThatReachesJustOneReplica(t *testing.T) {
	type step struct {
		all, open string
		after     time.Duration
		want      string
	}
	synctest.Test(t, func(t *testing.T) {
		var now atomic.Pointer[step]
		var dials atomic.Int64
		s := &reachabilityMonitor{
			addresses: func() []string { return strings.Split(now.Load().all, "") },
			probeReplica: func(ctx context.Context, address string) error {
				if dials.Add(1); !strings.Contains(now.Load().open, address) {
					<-ctx.Done()
				}
				return ctx.Err()
			},
		}
		now.Store(&step{})
		go s.run(t.Context())
		for _, next := range []step{
			{"aaa", "a", 21 * time.Second, ""},
			{"abc", "a", 20 * time.Second, "b, c"},
			{"abc", "ab", 80 * time.Second, ""},
			{"abc", "c", 31 * time.Minute, "a, b"},
			{"abc", "", 80 * time.Second, ""},
		} {
			now.Store(&next)
			if <-time.After(next.after); s.Unreached() != next.want {
				t.Errorf("%+v: %q", next, s.Unreached())
			}
		}
		if dials.Load() > 30 {
			t.Errorf("the survey has dialled %d times", dials.Load())
		}
	})
}
