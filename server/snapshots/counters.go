package snapshots

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/metrics"
)

// counters are those of the scheduled snapshots.
type counters struct {
	last     atomic.Pointer[time.Time] // when the newest file held the newest state; nil or zero: there is none
	failures atomic.Uint64
}

// Collectors are the metrics of a schedule.
func (s *Schedule) Collectors() []prometheus.Collector {
	c := &s.counters
	return []prometheus.Collector{
		metrics.Gauge("snapshots", "last_saved_timestamp_seconds",
			"When this replica's schedule last saved the state, or found that the newest file has it; 0: there is no file.", nil, func() float64 {
				if last := c.last.Load(); last != nil && !last.IsZero() {
					return float64(last.UnixMilli()) / 1000
				}
				return 0
			}),
		metrics.Gauge("snapshots", "interval_seconds", "How often this replica's schedule saves the state; 0: never.", nil,
			func() float64 { return max(0, s.settings.Interval.Seconds()) }),
		metrics.Counter("snapshots", "failures_total", "Scheduled snapshots that could not be saved.", nil, c.failures.Load),
	}
}
