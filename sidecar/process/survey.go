package process

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// surveyTick is how often the list of addresses is checked for changes. surveyTimeout bounds one
	// round of test connections.
	surveyTick, surveyTimeout = 5 * time.Second, 5 * time.Second
	// All replicas are probed again after surveyPeriod, or after surveyRetryPeriod while only one is reachable.
	surveyPeriod, surveyRetryPeriod = 30 * time.Minute, time.Minute
)

// reachabilityMonitor detects that a site reaches only one of several replicas, as when its firewall was not
// updated for a cluster that has grown (protocol H9). Nothing else shows that until the one replica
// stops.
type reachabilityMonitor struct {
	addresses          func() []string
	probeReplica       func(ctx context.Context, address string) error
	unreachedAddresses atomic.Value
}

// Unreached returns the addresses of the unreachable replicas if exactly one is reachable, and otherwise "".
func (s *reachabilityMonitor) Unreached() string {
	text, _ := s.unreachedAddresses.Load().(string)
	return text
}

func (s *reachabilityMonitor) run(ctx context.Context) {
	var tried []string
	var due time.Time
	sleep.Every(ctx, surveyTick, func() {
		addresses := slices.Compact(slices.Sorted(slices.Values(s.addresses())))
		if slices.Equal(addresses, tried) && time.Now().Before(due) {
			return
		}
		failed := addresses
		for try := 0; try < 2 && len(addresses) > 1; try++ { // Try twice, so that one lost packet does not count.
			failed = s.filterUnreachable(ctx, failed)
		}
		tried, due = addresses, time.Now().Add(surveyPeriod)
		if len(addresses)-len(failed) != 1 { // Report only if exactly one replica answers. If none does, the sidecar is cut off, or uses another path.
			s.unreachedAddresses.Store("")
			return
		}
		s.unreachedAddresses.Store(strings.Join(failed, ", "))
		due = time.Now().Add(surveyRetryPeriod)
	})
}

// filterUnreachable probes the addresses in parallel, and returns those at which no replica answers.
func (s *reachabilityMonitor) filterUnreachable(ctx context.Context, addresses []string) []string {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	failed := slices.Clone(addresses)
	var tries sync.WaitGroup
	for i, address := range addresses {
		tries.Go(func() {
			if s.probeReplica(ctx, address) == nil {
				failed[i] = ""
			}
		})
	}
	tries.Wait()
	return slices.DeleteFunc(failed, func(address string) bool { return address == "" })
}
