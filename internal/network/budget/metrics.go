package budget

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
)

// Collectors returns the Prometheus metrics of this Memory, labelled with its purpose, such as "calls".
func (m *Memory) Collectors(purpose string) []prometheus.Collector {
	const subsystem = "budget"
	labels := metrics.Labels{"purpose": purpose}
	return []prometheus.Collector{
		metrics.Gauge(subsystem, "cluster_memory_bytes", "Memory that is set aside for what other replicas have under way: their calls, or their long answers.", labels, m.Used),
		metrics.Gauge(subsystem, "cluster_memory_limit_bytes", "Its limit.", labels, m.Limit),
		metrics.Counter(subsystem, "cluster_memory_refused_total", "Calls of other replicas that were refused, since there was no memory left.", labels, m.Refused),
	}
}

// Collectors returns the metrics of the connections of one kind of listener.
func (c *Connections) Collectors(listener string) []prometheus.Collector {
	const subsystem = "budget"
	labels := metrics.Labels{"listener": listener}
	const closed = "Connections that were closed: idle for lack of a stream, too_much for what they sent before a registration, host because their host had too many."
	with := func(reason string) metrics.Labels { return metrics.Labels{"listener": listener, "reason": reason} }
	gauge := func(name, help string, value func() int) prometheus.Collector {
		return metrics.Gauge(subsystem, name, help, labels, value)
	}
	counted := func(value func(Counters) uint64) func() uint64 {
		return func() uint64 { return value(c.Counters()) }
	}
	return []prometheus.Collector{
		gauge("connections", "Connections that are open.", func() int { return c.Counters().Open }),
		gauge("connections_limit", "Connections that may be open.", func() int { return c.maxConns }),
		gauge("unfinished_bytes", "Bytes that connections without a registration buffer beyond their own allowance.", func() int { return c.Counters().Unfinished }),
		gauge("unfinished_limit_bytes", "Their limit, from which on their reads wait; 0: there is none.", func() int { return c.maxUnregisteredBytes }),
		metrics.Counter(subsystem, "closed_connections_total", closed, with("idle"), counted(func(n Counters) uint64 { return n.Idle })),
		metrics.Counter(subsystem, "closed_connections_total", closed, with("too_much"), counted(func(n Counters) uint64 { return n.TooMuch })),
		metrics.Counter(subsystem, "closed_connections_total", closed, with("host"), counted(func(n Counters) uint64 { return n.OverShare })),
		metrics.Counter(subsystem, "delayed_reads_total", "Reads that waited, since unfinished_bytes was at its limit.", labels, counted(func(n Counters) uint64 { return n.Held })),
		metrics.Counter(subsystem, "exhausted_total", "Times that all connections but a reserve were in use.", labels, counted(func(n Counters) uint64 { return n.Full })),
	}
}
