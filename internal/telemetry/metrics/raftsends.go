package metrics

import (
	"sync/atomic"

	"github.com/hashicorp/go-metrics/compat"
)

// sendTimesSink exports the times that slim-cp's transport takes to send a request, raftnet.replication.*,
// in place of the library's raft.replication.*. The library times its calls from outside, and so includes
// the seconds for which the transport holds a request to a follower that is idle or down.
type sendTimesSink struct {
	metrics.MetricSink
	// transportReports is true once the transport has reported a time. With another transport, the
	// library's samples stay.
	transportReports atomic.Bool
}

// AddSampleWithLabels implements metrics.MetricSink.
func (s *sendTimesSink) AddSampleWithLabels(key []string, value float32, labels []metrics.Label) {
	switch {
	case len(key) < 2 || key[1] != "replication":
	case key[0] == "raftnet":
		s.transportReports.Store(true)
		key = append([]string{"raft"}, key[1:]...)
	case s.transportReports.Load():
		return
	}
	s.MetricSink.AddSampleWithLabels(key, value, labels)
}
