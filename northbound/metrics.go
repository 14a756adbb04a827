package northbound

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/metrics"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// censusInterval is how often the records of the state are counted at most, and
	// routesInterval how often its routes are, which costs more. Both is done aside, on
	// a view, and only while somebody scrapes.
	censusInterval = 5 * time.Second
	routesInterval = 10 * time.Second
)

// census is what a view holds, by status.
type census struct {
	present, connected, leaving, departed int
	groups, names, tombstones             int
	links                                 map[fsm.LinkStatus]int
	unlinkedPairs                         int
	refused, reported                     int // announcements
	limits                                map[fsm.Limit][]string
	memoryUsed                            float64
	siblingFaults                         []*fsm.Node // that have some
}

// takeCensus counts.
func takeCensus(view *fsm.View) census {
	c := census{names: view.NameCount(), links: map[fsm.LinkStatus]int{}, limits: limitsReached(view), memoryUsed: memoryUsed(view)}
	for node := range view.Nodes() {
		switch node.State {
		case fsm.NodePresent:
			c.present++
		case fsm.NodeLeaving:
			c.leaving++
		case fsm.NodeDeparted:
			c.departed++
		}
		if node.Connected() {
			c.connected++
		}
		if siblingFaults(node) != nil {
			c.siblingFaults = append(c.siblingFaults, node)
		}
	}
	for range view.Groups() {
		c.groups++
	}
	for range view.Tombstones() {
		c.tombstones++
	}
	for refusal := range view.Refusals() {
		if refusal.Enforced {
			c.refused++
		} else {
			c.reported++
		}
	}
	for link := range view.Links() {
		c.links[link.Status]++
	}
	for a, b := range view.WantedPairs() {
		if _, linked := view.LinkBetween(a, b); !linked && view.Allowed(a, b) {
			c.unlinkedPairs++
		}
	}
	return c
}

// routeCensus are the routes of a view by status.
type routeCensus struct {
	applied, pending, failed uint64
	risks                    map[slimcppb.Reason]int
	counted                  time.Time
}

func (s *Service) takeRouteCensus() routeCensus {
	c := routeCensus{counted: s.now(), risks: map[slimcppb.Reason]int{}}
	e := s.explainer(s.reader.View())
	for _, risk := range e.risks() {
		c.risks[risk.reason]++
	}
	routes := e.countRoutes()
	c.applied = routes.applied
	for _, node := range routes.nodes {
		c.pending += node.pending
		c.failed += node.failed
	}
	return c
}

// Collectors returns the metrics of the operator API, and of the state as this replica has
// applied it.
func (s *Service) Collectors() []prometheus.Collector {
	return []prometheus.Collector{s.stateCollector(), s.limited, metrics.Counter("northbound", "denied_total",
		"Calls denied because their caller proved no name, or lacks the required role.", nil, s.denials.Load)}
}

func (s *Service) stateCollector() prometheus.Collector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(prometheus.BuildFQName(metrics.Namespace, "state", name), help, labels, nil)
	}
	return &stateCollector{
		census:      metrics.NewCached(censusInterval, func() census { return takeCensus(s.reader.View()) }),
		routeCensus: metrics.NewCached(routesInterval, s.takeRouteCensus),
		nodes:       desc("nodes", "Nodes in this replica's state, by state.", "state"),
		connected:   desc("connected_nodes", "Nodes with a session, on any replica."),
		groups:      desc("groups", "Groups that have nodes in this replica's state."),
		links:       desc("links", "Links by status.", "status"),
		unlinked:    desc("unlinked_pairs", "Pairs of groups with nodes that the topology links and that have no link."),
		routes:      desc("routes", "Routes that nodes should hold, by status: applied, pending, or refused by the node (failed).", "status"),
		risks:       desc("delivery_risks", "Findings of status that mean lost messages, by reason.", "reason"),
		counted:     desc("routes_counted_timestamp_seconds", "When the routes were counted: some 10 s ago, of a large fleet up to a minute."),
		limits:      desc("limit_reached", "Nodes or groups that have reached a limit; 1 if the fleet has.", "limit"),
		siblings:    desc("faulty_sibling_routes", "Names for which a node lacks its route to a sibling, or keeps a stale one. Only such nodes have a series; the one without a node is always 0.", "node_id"),
		memory:      desc("names_memory_ratio", "Names as a share of those that fit into the memory of the replicas; 0: no memory limit is known."),
		names:       desc("names", "Names that nodes announce."),
		refusals:    desc("refused_announcements", "Announcements that a rule for names does not allow, by the mode of the rules.", "mode"),
		tombstones:  desc("tombstones", "Withdrawn names whose routes nodes may still hold, or that are still listed."),
	}
}

// stateCollector shows what was counted.
type stateCollector struct {
	census                              *metrics.Cached[census]
	routeCensus                         *metrics.Cached[routeCensus]
	nodes, connected, groups, links     *prometheus.Desc
	unlinked, routes, names, tombstones *prometheus.Desc
	counted, limits, risks, refusals    *prometheus.Desc
	siblings, memory                    *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (s *stateCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{s.nodes, s.connected, s.groups, s.links, s.unlinked, s.routes, s.counted, s.names, s.tombstones, s.limits, s.risks, s.refusals, s.siblings, s.memory} {
		ch <- desc
	}
}

// linkStatuses are the statuses of links, as labels.
var linkStatuses = map[string]fsm.LinkStatus{
	"pending": fsm.LinkPending, "connecting": fsm.LinkConnecting, "applied": fsm.LinkApplied, "failed": fsm.LinkFailed, "deleted": fsm.LinkDeleted,
}

// Collect implements prometheus.Collector.
func (s *stateCollector) Collect(ch chan<- prometheus.Metric) {
	show := func(desc *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	if c, ok := s.census.Get(); ok {
		show(s.nodes, float64(c.present), "present")
		show(s.nodes, float64(c.leaving), "leaving")
		show(s.nodes, float64(c.departed), "departed")
		show(s.connected, float64(c.connected))
		show(s.groups, float64(c.groups))
		show(s.names, float64(c.names))
		show(s.memory, c.memoryUsed)
		show(s.refusals, float64(c.refused), "enforce")
		show(s.refusals, float64(c.reported), "report")
		show(s.tombstones, float64(c.tombstones))
		show(s.unlinked, float64(c.unlinkedPairs))
		for _, limit := range fleetLimits() {
			show(s.limits, float64(len(c.limits[limit])), string(limit))
		}
		show(s.siblings, 0, "") // so that the metric is there before a fault is
		for _, node := range c.siblingFaults {
			show(s.siblings, float64(node.SiblingFaults.Missing.Count+node.SiblingFaults.Stale.Count), node.ID)
		}
		for label, status := range linkStatuses {
			show(s.links, float64(c.links[status]), label)
		}
	}
	if c, ok := s.routeCensus.Get(); ok {
		show(s.routes, float64(c.applied), "applied")
		show(s.routes, float64(c.pending), "pending")
		show(s.routes, float64(c.failed), "failed")
		for _, reason := range riskReasons {
			show(s.risks, float64(c.risks[reason]), strings.ToLower(strings.TrimPrefix(reason.String(), "REASON_")))
		}
		show(s.counted, float64(c.counted.UnixMilli())/1000)
	}
}
