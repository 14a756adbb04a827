package backup

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
)

// Collectors returns the metrics of the uploads.
func (u *Uploader) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		metrics.Gauge("snapshots", "last_uploaded_timestamp_seconds",
			"When this replica last uploaded the state; 0: not since its start.", nil, func() float64 {
				u.mu.Lock()
				defer u.mu.Unlock()
				if u.uploadedAt.IsZero() {
					return 0
				}
				return float64(u.uploadedAt.UnixMilli()) / 1000
			}),
		metrics.Gauge("snapshots", "upload_interval_seconds", "How often this replica uploads the state; 0: never.", nil, func() float64 {
			if !u.isOn(u.Settings()) {
				return 0
			}
			return u.interval.Seconds()
		}),
		metrics.Counter("snapshots", "upload_failures_total", "Attempts to upload the state that have failed.", nil, u.failures.Load),
	}
}
