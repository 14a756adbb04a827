package relay

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/metrics"
)

// Collectors returns the metrics of a replica that follows: whether its leader reaches
// its nodes.
func (r *Relay) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		metrics.Gauge("relay", "attached", "1 if this replica follows and is attached to its leader, which reaches the nodes of this replica then.", nil,
			func() int { return metrics.Flag(r.Attached() != "") }),
		metrics.Counter("relay", "attachments_total", "Times that this replica attached itself to a leader.", nil, r.attachments.Load),
	}
}

// Collectors returns the metrics of a leader: what it reaches on other replicas.
func (r *Router) Collectors() []prometheus.Collector {
	gauges := &metrics.Gauges{}
	replicas := gauges.Add("relay", "attached_replicas", "Other replicas that are attached to this leader.")
	sessions := gauges.Add("relay", "sessions", "Sessions on other replicas that this leader reaches.")
	calls := gauges.Add("relay", "pending_calls", "Requests of this leader to nodes of other replicas that are not answered yet.")
	ending := gauges.Add("relay", "ending_sessions", "Ends of sessions that this leader is proposing.")
	gauges.Find = func(show metrics.Show) {
		var counts relayCounts
		if c := r.leading(); c != nil {
			counts = c.counts()
		}
		show(replicas, float64(counts.attached))
		show(sessions, float64(counts.sessions))
		show(calls, float64(counts.calls))
		show(ending, float64(counts.ending))
	}
	return []prometheus.Collector{gauges}
}

// relayCounts are what a leader has of the other replicas.
type relayCounts struct{ attached, sessions, calls, ending int }

// counts costs the replicas, not their nodes.
func (c *registry) counts() relayCounts {
	attached := c.attachments()
	counts := relayCounts{attached: len(attached), ending: c.lost.Len()}
	for _, a := range attached {
		a.mu.Lock()
		counts.sessions += len(a.sessions)
		counts.calls += len(a.pending)
		a.mu.Unlock()
	}
	return counts
}
