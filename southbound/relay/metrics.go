package relay

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
)

// Collectors returns a follower's metrics, which show whether its leader can reach its nodes.
func (r *Relay) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		metrics.Gauge("relay", "attached", "1 if this replica follows and is attached to its leader, which reaches the nodes of this replica then.", nil,
			func() int { return metrics.Flag(r.Attached() != "") }),
		metrics.Counter("relay", "attachments_total", "Times that this replica attached itself to a leader.", nil, r.attachCount.Load),
	}
}

// Collectors returns the leader's metrics about the replicas and sessions that it reaches.
func (r *Router) Collectors() []prometheus.Collector {
	gauges := &metrics.Gauges{}
	replicas := gauges.Add("relay", "attached_replicas", "Other replicas that are attached to this leader.")
	sessions := gauges.Add("relay", "sessions", "Sessions on other replicas that this leader reaches.")
	calls := gauges.Add("relay", "pending_calls", "Requests of this leader to nodes of other replicas that are not answered yet.")
	ending := gauges.Add("relay", "ending_sessions", "Ends of sessions that this leader is proposing.")
	gauges.Find = func(show metrics.Show) {
		var counts relayCounts
		if c := r.currentRegistry(); c != nil {
			counts = c.counts()
		}
		show(replicas, float64(counts.attachedReplicas))
		show(sessions, float64(counts.sessions))
		show(calls, float64(counts.calls))
		show(ending, float64(counts.endingSessions))
	}
	return []prometheus.Collector{gauges}
}

// relayCounts has the leader's counts of attached replicas, their sessions, pending calls, and session
// ends being proposed.
type relayCounts struct{ attachedReplicas, sessions, calls, endingSessions int }

// counts returns the current relayCounts. Its cost grows with the replicas, not with their nodes.
func (c *replicaRegistry) counts() relayCounts {
	attached := c.attachments()
	counts := relayCounts{attachedReplicas: len(attached), endingSessions: c.lostSessions.Len()}
	for _, a := range attached {
		a.mu.Lock()
		counts.sessions += len(a.sessions)
		counts.calls += len(a.pendingCalls)
		a.mu.Unlock()
	}
	return counts
}
