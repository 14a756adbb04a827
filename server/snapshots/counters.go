package snapshots

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/metrics"
)

// counters are those of the scheduled snapshots.
type counters struct {
	mu       sync.Mutex
	last     time.Time // when the newest file held the newest state; zero: there is none
	failures uint64
}

func (c *counters) saved(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = at
}

// note takes the outcome of a turn of the schedule.
func (c *counters) note(err error, now time.Time) {
	if err == nil {
		c.saved(now)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures++
}

// Collectors are the metrics of a schedule.
func (s *Schedule) Collectors() []prometheus.Collector {
	c := &s.counters
	return []prometheus.Collector{
		metrics.Gauge("snapshots", "last_saved_timestamp_seconds",
			"When this replica's schedule last saved the state, or found that the newest file has it; 0: there is no file.", nil, func() float64 {
				c.mu.Lock()
				defer c.mu.Unlock()
				if c.last.IsZero() {
					return 0
				}
				return float64(c.last.UnixMilli()) / 1000
			}),
		metrics.Gauge("snapshots", "interval_seconds", "How often this replica's schedule saves the state; 0: never.", nil,
			func() float64 { return max(0, s.settings.Interval.Seconds()) }),
		metrics.Counter("snapshots", "failures_total", "Scheduled snapshots that could not be saved.", nil, func() uint64 {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.failures
		}),
	}
}
