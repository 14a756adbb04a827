package reconciler

import (
	"errors"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// counters has the reconciler's metrics, summed over all leaderships of this replica.
type counters struct {
	requests, routesSet, routesDeleted, linksDialled, proposals *prometheus.CounterVec
	routeLists, routeAcks, listReads, ledgerQueries             *prometheus.CounterVec
	abandonedNodes, undeletableRoutes, sweepRepairs             atomic.Uint64
}

// These are the values of the metrics' label "result".
const (
	resultAnswered    = "answered"
	resultTimeout     = "timeout"
	resultUnreachable = "unreachable"
	resultError       = "error"
	resultDone        = "done"
	resultRefused     = "refused"
	resultMatched     = "matched"
	resultDiffered    = "differed"
	resultUnknown     = "unknown"
	resultDecoded     = "decoded"
)

const subsystem = "reconciler"

func newCounters() *counters {
	return &counters{
		requests: metrics.NewCounterVec(subsystem, "requests_total",
			"Requests of this leader to nodes, by result. unreachable: the stream or its replica went away; error: the node does not read, or the answer is too large.",
			"result", resultAnswered, resultTimeout, resultUnreachable, resultError),
		routesSet: metrics.NewCounterVec(subsystem, "routes_set_total", "Routes that nodes were asked to set, by result.",
			"result", resultDone, resultRefused),
		routesDeleted: metrics.NewCounterVec(subsystem, "routes_deleted_total", "Routes that nodes were asked to delete, by result.",
			"result", resultDone, resultRefused),
		linksDialled: metrics.NewCounterVec(subsystem, "links_dialled_total", "Links that nodes were asked to dial, by result.",
			"result", resultDone, resultRefused),
		routeLists: metrics.NewCounterVec(subsystem, "route_lists_total",
			"Route lists of nodes, by result. matched: the digest was as expected; differed: it was not; decoded: the routes over links were read one by one, as after a registration or a difference.",
			"result", resultMatched, resultDiffered, resultDecoded),
		ledgerQueries: metrics.NewCounterVec(subsystem, "recalls_total",
			"Gateways whose sidecar was asked for their routes after a change of leader or replica, by result. matched: no route list was needed; differed: the routes were not as expected; unknown: the sidecar could not tell.",
			"result", resultMatched, resultDiffered, resultUnknown),
		listReads: metrics.NewCounterVec(subsystem, "list_reads_total",
			"Reads of the lists of nodes, by reason. A read that serves several reasons counts for each.",
			"reason", resync.Labels()...),
		routeAcks: metrics.NewCounterVec(subsystem, "route_acks_total",
			"Acknowledgements of commands with routes, by result. matched: all routes were done; decoded: they were read one by one.",
			"result", resultMatched, resultDecoded),
		proposals: metrics.NewCounterVec(subsystem, "outcomes_total", "Outcomes of requests that were to be put into the log, by result.",
			"result", resultDone, resultError),
	}
}

// countAnswer counts a request to a node in the metrics, by its result.
func (c *counters) countAnswer(err error) {
	result := resultError
	switch {
	case err == nil:
		result = resultAnswered
	case errors.Is(err, southbound.ErrTimeout):
		result = resultTimeout
	case slot.IsTransportError(err):
		result = resultUnreachable
	}
	c.requests.WithLabelValues(result).Inc()
}

// countRouteAcks counts a node's answer to a command with routes in the metrics, and each of its routes
// as done or refused. matched is true if the answer says that all routes were done.
func (c *counters) countRouteAcks(section push.Section, routes []mirror.Key, of ackLookup, matched bool) {
	vec := c.routesSet
	if section == push.RoutesToDelete {
		vec = c.routesDeleted
	}
	if matched {
		c.routeAcks.WithLabelValues(resultMatched).Inc()
		vec.WithLabelValues(resultDone).Add(float64(len(routes)))
		return
	}
	c.routeAcks.WithLabelValues(resultDecoded).Inc()
	for _, route := range routes {
		countResult(vec, of(route).GetSuccess())
	}
}

// countResult counts one operation as done or refused.
func countResult(vec *prometheus.CounterVec, done bool) {
	if done {
		vec.WithLabelValues(resultDone).Inc()
	} else {
		vec.WithLabelValues(resultRefused).Inc()
	}
}

// Collectors returns the metrics of the reconciler. Gauges are 0 while this replica does
// not lead.
func (r *Reconciler) Collectors() []prometheus.Collector {
	c := r.counters
	read := func(value func(*leadership) int) func() int {
		return func() int {
			if l := r.leader.Load(); l != nil {
				return value(l)
			}
			return 0
		}
	}
	list := []prometheus.Collector{
		c.requests, c.routesSet, c.routesDeleted, c.linksDialled, c.proposals, c.routeLists, c.routeAcks, c.listReads, c.ledgerQueries,
		metrics.Counter(subsystem, "abandoned_nodes_total", "Times that a node failed so often that it waits for its next event or a sweep.", nil, c.abandonedNodes.Load),
		metrics.Counter(subsystem, "undeletable_routes_total", "Routes that a node could not delete.", nil, c.undeletableRoutes.Load),
		metrics.Counter(subsystem, "sweep_repairs_total", "Times that a sweep found a node to differ from the state although no event had said so.", nil, c.sweepRepairs.Load),
		metrics.Gauge(subsystem, "drivers", "Nodes that this leader brings to the wanted state.", nil, read((*leadership).driverCount)),
		metrics.Gauge(subsystem, "outcomes_waiting", "Outcomes that wait to be proposed.", nil, read(func(l *leadership) int { return l.outbox.size() })),
		metrics.Gauge(subsystem, "unread_nodes", "Nodes whose lists were not read yet in their session.", nil, read(func(l *leadership) int { return int(l.restoreFreeze.UnreadNodes.Load()) })),
	}
	for _, cause := range []string{slot.SuspendedByElection, slot.SuspendedByMany} {
		list = append(list, metrics.Gauge(subsystem, "silence_held",
			"1 while the leader suspends marking nodes as silent, by cause. new_leader: the leadership has just begun; many_nodes: many nodes do not answer.",
			metrics.Labels{"cause": cause}, read(func(l *leadership) int {
				if l.silence.SuspensionCause() == cause {
					return 1
				}
				return 0
			})))
	}
	for name, length := range map[string]func(*leadership) int{
		"links":  func(l *leadership) int { return l.linkQueue.Len() },
		"routes": func(l *leadership) int { return l.routeQueue.Len() },
		"timers": func(l *leadership) int { return l.timers.Len() },
	} {
		list = append(list, metrics.Gauge(subsystem, "queue_depth", "Nodes that wait for a worker; timers: things that are due.",
			metrics.Labels{"queue": name}, read(length)))
	}
	return list
}

// size returns how many proposals wait.
func (o *outbox) size() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.waiting)
}

// driverCount returns how many nodes have a driver.
func (l *leadership) driverCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.drivers)
}
