package northbound

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// stateCountInterval is the minimum time between two counts of the state's nodes, links and names,
	// and routeCountInterval between two counts of its routes, which cost more. Both counts run in the
	// background, on a view of the state, and only while somebody scrapes.
	stateCountInterval = 5 * time.Second
	routeCountInterval = 10 * time.Second
)

// stateCounts has the numbers of nodes, links, names and other objects in a view of the state, for the metrics.
type stateCounts struct {
	nodes                                          map[fsm.NodeState]int
	connectedNodes                                 int
	groups, names, tombstones                      int
	links                                          map[fsm.LinkStatus]int
	refusedAnnouncements, wouldRefuseAnnouncements int // announcements that a rule refuses, and those that it would refuse if the rules were enforced
	reachedLimits                                  map[fsm.Limit]diagnose.Findings
	nameMemoryShare                                float64
	nodesWithSiblingFaults                         []*fsm.Node // the nodes with faulty routes to their siblings
}

// countState counts the nodes, links, names and other objects in a view of the state.
func countState(in diagnose.Input) stateCounts {
	view := in.View
	c := stateCounts{nodes: map[fsm.NodeState]int{}, names: view.NameCount(), links: map[fsm.LinkStatus]int{}}
	c.reachedLimits, c.nameMemoryShare = diagnose.LimitsReached(in), diagnose.NameMemoryShare(view)
	for node := range view.Nodes() {
		c.nodes[node.State]++
		if node.Connected() {
			c.connectedNodes++
		}
		if diagnose.SiblingFaults(node) != nil {
			c.nodesWithSiblingFaults = append(c.nodesWithSiblingFaults, node)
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
			c.refusedAnnouncements++
		} else {
			c.wouldRefuseAnnouncements++
		}
	}
	for link := range view.Links() {
		c.links[link.Status]++
	}
	return c
}

// diagnosisCounts is the diagnosis of a view in numbers, for the metrics.
type diagnosisCounts struct {
	diagnose.Counts
	riskFindingsByReason map[slimcppb.Reason]int
	downHubs             map[diagnose.Impact]int // the number of hubs that are down, by impact
	missingInstances     map[string]int          // by service
	countedAt            time.Time
}

func (s *Service) countDiagnosis() diagnosisCounts {
	in := s.diagnosisInput(s.reader.View())
	report := diagnose.Faults(in)
	c := diagnosisCounts{Counts: report.Counts, countedAt: in.Now, riskFindingsByReason: map[slimcppb.Reason]int{}, downHubs: map[diagnose.Impact]int{}}
	c.missingInstances = report.MissingInstances()
	for _, f := range report.Findings {
		if f.Impact > diagnose.None {
			c.riskFindingsByReason[f.Reason]++
		}
	}
	for _, f := range report.DownHubs() {
		c.downHubs[f.Impact]++
	}
	return c
}

// Collectors returns the metrics of the operator API, and of the state as this replica has
// applied it.
func (s *Service) Collectors() []prometheus.Collector {
	return []prometheus.Collector{s.stateCollector(), s.trafficCollector(), s.overLimitCounter, metrics.Counter("northbound", "denied_total",
		"Calls denied because their caller proved no name, or lacks the required role.", nil, s.denialCount.Load)}
}

func (s *Service) stateCollector() prometheus.Collector {
	state := metrics.NewCached(stateCountInterval, func() stateCounts { return countState(s.diagnosisInput(s.reader.View())) })
	routeCount := metrics.NewCached(routeCountInterval, s.countDiagnosis)
	gauges := &metrics.Gauges{}
	nodes := gauges.Add("state", "nodes", "Nodes in this replica's state, by state.", "state")
	connected := gauges.Add("state", "connected_nodes", "Nodes with a session, on any replica.")
	groups := gauges.Add("state", "groups", "Groups that have nodes in this replica's state.")
	links := gauges.Add("state", "links", "Links by status.", "status")
	unlinked := gauges.Add("state", "unlinked_pairs", "Pairs of groups with nodes that the topology links and that have no link.")
	routes := gauges.Add("state", "routes", "Routes that nodes should have, by status: applied, pending, or refused by the node (failed).", "status")
	risks := gauges.Add("state", "delivery_risks", "Findings of status for which messages are lost or may be, by reason.", "reason")
	hubs := gauges.Add("state", "hubs_down", "Hubs without a connected node, by the impact: none (messages go around it), unknown (it is cut off) or loss.", "impact")
	missing := gauges.Add("state", "missing_instances", "How many instances a service lacks for its rule's min_instances. "+
		"Only such services have a series; the one without a service is always 0.", "service")
	overdue := gauges.Add("state", "overdue_nodes", "Nodes that have refused a route, or have not confirmed a route or a removal for 30 s.")
	counted := gauges.Add("state", "routes_counted_timestamp_seconds", "When the routes were counted: some 10 s ago, of a large fleet up to a minute.")
	limits := gauges.Add("state", "limit_reached", "Nodes or groups that have reached a limit; 1 if the fleet has.", "limit")
	siblings := gauges.Add("state", "faulty_sibling_routes", "Names for which a node lacks its route to a peer, or keeps a stale one. Only such nodes have a series; the one without a node is always 0.", "node_id")
	memory := gauges.Add("state", "names_memory_ratio", "Names as a share of those that fit into the memory of the replicas; 0: no memory limit is known.")
	names := gauges.Add("state", "names", "Names that nodes announce.")
	refusals := gauges.Add("state", "refused_announcements", "Announcements that a rule for names does not allow, by the mode of the rules.", "mode")
	tombstones := gauges.Add("state", "tombstones", "Withdrawn names whose routes nodes may still have, or that are still listed.")
	gauges.Find = func(show metrics.Show) {
		if c, ok := state.Get(); ok {
			show(nodes, float64(c.nodes[fsm.NodePresent]), "present")
			show(nodes, float64(c.nodes[fsm.NodeLeaving]), "leaving")
			show(nodes, float64(c.nodes[fsm.NodeDeparted]), "departed")
			show(connected, float64(c.connectedNodes))
			show(groups, float64(c.groups))
			show(names, float64(c.names))
			show(memory, c.nameMemoryShare)
			show(refusals, float64(c.refusedAnnouncements), "enforce")
			show(refusals, float64(c.wouldRefuseAnnouncements), "report")
			show(tombstones, float64(c.tombstones))
			for _, limit := range diagnose.Limits() {
				show(limits, float64(len(c.reachedLimits[limit])), string(limit))
			}
			show(siblings, 0, "") // so that the metric exists before the first fault
			for _, node := range c.nodesWithSiblingFaults {
				show(siblings, float64(node.SiblingFaults.Missing.Count+node.SiblingFaults.Stale.Count), node.ID)
			}
			for label, status := range linkStatuses {
				show(links, float64(c.links[status]), label)
			}
		}
		if c, ok := routeCount.Get(); ok {
			show(routes, float64(c.AppliedRoutes), "applied")
			show(routes, float64(c.PendingRoutes), "pending")
			show(routes, float64(c.FailedRoutes), "failed")
			show(overdue, float64(c.NodesWithOverdueRoutes))
			show(unlinked, float64(c.UnlinkedPairs))
			for _, reason := range diagnose.RiskReasons() {
				show(risks, float64(c.riskFindingsByReason[reason]), strings.ToLower(strings.TrimPrefix(reason.String(), "REASON_")))
			}
			show(hubs, float64(c.downHubs[diagnose.None]), "none")
			show(hubs, float64(c.downHubs[diagnose.Unknown]), "unknown")
			show(hubs, float64(c.downHubs[diagnose.Loss]), "loss")
			show(missing, 0, "")
			for service, count := range c.missingInstances {
				show(missing, float64(count), service)
			}
			show(counted, float64(c.countedAt.UnixMilli())/1000)
		}
	}
	return gauges
}

// linkStatuses maps the metric's label values to the statuses of links.
var linkStatuses = map[string]fsm.LinkStatus{
	"pending": fsm.LinkPending, "connecting": fsm.LinkConnecting, "applied": fsm.LinkApplied, "failed": fsm.LinkFailed, "deleted": fsm.LinkDeleted,
}
