package backup

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
)

// Collectors returns the metrics of the schedule.
func (s *Schedule) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		metrics.Gauge("snapshots", "last_saved_timestamp_seconds",
			"When this replica's schedule last saved the state, or found that the newest file has it; 0: there is no file.", nil, func() float64 {
				if last := s.upToDateAt.Load(); last != nil && !last.IsZero() {
					return float64(last.UnixMilli()) / 1000
				}
				return 0
			}),
		metrics.Gauge("snapshots", "interval_seconds", "How often this replica's schedule saves the state; 0: never.", nil,
			func() float64 { return max(0, s.settings.Interval.Seconds()) }),
		metrics.Counter("snapshots", "failures_total", "Scheduled snapshots that could not be saved.", nil, s.failures.Load),
	}
}
