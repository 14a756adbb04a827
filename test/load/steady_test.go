package load_test

import (
	"context"
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// steadyTime is how long full load lasts.
var steadyTime = flag.Duration("steady.time", 2*time.Minute, "how long BenchmarkSteadyLeadership loads a cluster")

// steadyCallers keep a cluster on one machine busy.
const steadyCallers = 256

// BenchmarkSteadyLeadership loads three local processes, or five with "-args -replicas 5", with
// operators' changes. It fails if anybody else is elected meanwhile: nobody asked for it.
func BenchmarkSteadyLeadership(b *testing.B) {
	for name, section := range map[string]string{"defaults": defaultTimings, "fast": fastTimings} {
		b.Run("timings="+name, func(b *testing.B) {
			members := formCluster(b, section, sharedSecret)
			leader, _ := leaderOf(b, members)
			before := term(b, leader)
			var mutators []mutator
			for _, mutate := range secretSetters(members) {
				mutators = append(mutators, beyondTheRequestLimit(mutate))
			}
			var rate float64
			for b.Loop() {
				rate = mutateFor(b, mutators, steadyCallers, *steadyTime)
			}
			if after := term(b, leader); after != before {
				b.Errorf("term %d after %s of load, %d before", after, *steadyTime, before)
			}
			b.ReportMetric(rate, "calls/s")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// beyondTheRequestLimit goes on when the state remembers no more request ids, which full load reaches
// within a minute. Only Apply refuses such a change, so it has loaded Raft like any other.
func beyondTheRequestLimit(mutate mutator) mutator {
	return func(ctx context.Context, caller int, value []byte) error {
		err := mutate(ctx, caller, value)
		if err != nil && strings.Contains(err.Error(), fsm.ErrManyRequests.Error()) {
			return nil
		}
		return err
	}
}

func term(b *testing.B, m *member) uint64 {
	b.Helper()
	status, err := m.status(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	return status.GetTerm()
}
