package diagnose

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/text/nearest"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	memoryRemedy = "raise the memory limit of all replicas"
	// memoryWarningShare is the threshold at which status warns, as a share of the number of names that
	// fit into memory.
	memoryWarningShare = 0.8
	// waitingRiskPeriod is how long a node counts as waiting after a limit has delayed its
	// registration. It is bounded because the node may have been stopped since.
	waitingRiskPeriod = 15 * time.Minute
)

// Limits returns the limits of a fleet in the order in which they are reported.
func Limits() []fsm.Limit {
	return []fsm.Limit{
		fsm.LimitGroups, fsm.LimitLinks, fsm.LimitSessionsPerGroup, fsm.LimitSessionsPerNode,
		fsm.LimitNamesPerGroup, fsm.LimitNamesPerNode, fsm.LimitMemory,
	}
}

// LimitsReached returns, for each limit, the findings about the fleet, groups or nodes that have
// reached it. It costs a pass over the nodes, and a pass over the names that have filled a limit.
func LimitsReached(in Input) map[fsm.Limit]Findings { return newChecker(in).limitsReached() }

func (c *checker) checkLimits(wanted ...fsm.Limit) (all Findings) {
	reached := c.limitsReached()
	for _, limit := range wanted {
		all.add(reached[limit]...)
	}
	return all
}

func (c *checker) limitsReached() map[fsm.Limit]Findings {
	reached := map[fsm.Limit]Findings{}
	add := func(limit fsm.Limit, subject Subject, who, effect string) *Finding {
		f := newFinding(slimcppb.Reason_REASON_LIMIT_REACHED, subject, "%s has reached limits.%s (%d): %s", who, limit, c.view.Max(limit), effect)
		reached[limit] = append(reached[limit], f)
		return f
	}
	if c.view.GroupsFull() {
		c.setNodeLimitImpact(fsm.LimitGroups, add(fsm.LimitGroups, Subject{}, "the fleet", "nodes of further groups wait"))
	}
	if c.view.LinksFull() { // Each pair that lacks its link has a finding of its own.
		add(fsm.LimitLinks, Subject{}, "the fleet", "further pairs of groups get no link").withImpact(None)
	}
	for group := range c.view.Groups() {
		if group.Present >= c.view.Max(fsm.LimitSessionsPerGroup) {
			f := add(fsm.LimitSessionsPerGroup, groupSubject(group.Name), "group "+group.Name, "further nodes wait")
			c.setNodeLimitImpact(fsm.LimitSessionsPerGroup, f.withGroups(group.Name))
		}
	}
	const noRoutes = "its further names get no routes"
	fullGroups := map[string]bool{}
	for node := range c.view.Nodes() {
		if len(node.Sessions) >= c.view.Max(fsm.LimitSessionsPerNode) {
			add(fsm.LimitSessionsPerNode, nodeSubject(node.ID), "node "+node.ID, "further streams with its id wait").withGroups(node.Group).withImpact(None)
		}
		switch _, limit := c.view.NameCapacity(node, 1); {
		case limit == fsm.LimitNamesPerNode:
			c.addLargestAnnouncer(add(limit, nodeSubject(node.ID), "node "+node.ID, noRoutes), slices.Values([]string{node.ID}))
		case limit == fsm.LimitNamesPerGroup && !fullGroups[node.Group]:
			fullGroups[node.Group] = true
			c.addLargestAnnouncer(add(limit, groupSubject(node.Group), "group "+node.Group, noRoutes), c.view.Members(node.Group))
		}
	}
	if limit, names := c.view.NameLimit(); limit != nil && uint64(names) >= max(limit.GetCapacity(), limit.GetAllowed()) {
		f := newFinding(slimcppb.Reason_REASON_LIMIT_REACHED, Subject{},
			"the replicas' memory is enough for %d names, and the fleet has %d: further names get no routes", limit.GetCapacity(), names)
		c.addLargestAnnouncer(f, nearest.Names(c.view.Nodes(), func(node *fsm.Node) string { return node.ID }))
		reached[fsm.LimitMemory] = Findings{f.withGroups().withRemedy(memoryRemedy)}
	}
	return reached
}

// setNodeLimitImpact gives the finding that a limit on groups or nodes is reached an impact only while
// some node waits to register. The limit alone is no problem: a fleet may be sized to fill it exactly.
func (c *checker) setNodeLimitImpact(limit fsm.Limit, f *Finding) {
	f.Impact = None
	for _, lockout := range c.view.Lockouts(c.now) {
		waits := lockout.GetCode() == string(limit) && c.now.Sub(time.Unix(0, lockout.GetUnixNanos())) < waitingRiskPeriod
		if waits && (f.Groups == nil || f.Subject == groupSubject(lockout.GetGroup())) {
			f.Impact = Unknown
		}
	}
}

// addLargestAnnouncer adds to the finding about a name limit which of nodeIDs announces the most names,
// and its largest service. It sets the impact to Unknown, since the state does not record whether a
// name was rejected.
func (c *checker) addLargestAnnouncer(f *Finding, nodeIDs iter.Seq[string]) {
	var largest nameUsage
	for id := range nodeIDs {
		if use := c.nameUsageOf(id); use.nameCount > largest.nameCount {
			largest = use
		}
	}
	f.Impact = Unknown
	if node, ok := c.view.Node(largest.nodeID); ok {
		f.withGroups(node.Group).withRelated(nodeSubject(node.ID))
		f.Cause += fmt.Sprintf("; node %s has %d, of which %s has %d", node.ID, largest.nameCount, fsm.ServiceOf(largest.largestService), largest.largestServiceInstances)
	}
}

// nameUsage is how many names a node announces, and the service with most of them.
type nameUsage struct {
	nodeID                             string
	largestService                     fsm.Name
	nameCount, largestServiceInstances int
}

func (c *checker) nameUsageOf(nodeID string) nameUsage {
	use := nameUsage{nodeID: nodeID}
	var service fsm.Name
	instances := 0
	for name := range c.view.NamesOf(nodeID) { // The instances of a service follow each other.
		name.ID = fsm.NoInstance
		if name != service {
			service, instances = name, 0
		}
		use.nameCount++
		instances++
		if instances > use.largestServiceInstances {
			use.largestService, use.largestServiceInstances = service, instances
		}
	}
	return use
}

// NameMemoryShare returns the number of names as a share of the number that fits into memory, or 0 if no
// limit is known.
func NameMemoryShare(view *fsm.View) float64 {
	limit, names := view.NameLimit()
	if limit.GetCapacity() == 0 {
		return 0
	}
	return float64(names) / float64(limit.GetCapacity())
}

// checkNameMemory warns that the names are about to fill the memory.
func (c *checker) checkNameMemory() *Finding {
	limit, names := c.view.NameLimit()
	used := NameMemoryShare(c.view)
	if used < memoryWarningShare || used >= 1 && uint64(names) >= limit.GetAllowed() {
		return nil
	}
	return newFinding(slimcppb.Reason_REASON_REPLICA_NOTE, Subject{}, "the names take %d%% of the replicas' memory for them", int(100*used)).withRemedy(memoryRemedy)
}
