package diagnose

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/nearest"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	moreMemory = "raise the memory limit of all replicas"
	// memoryWarning is the share of the names that fit into memory at which status warns.
	memoryWarning = 0.8
	// waitingRisk is how long a node that a limit has held back counts as waiting. It may have been stopped since.
	waitingRisk = 15 * time.Minute
)

// Limits returns the limits of a fleet in the order in which they are reported.
func Limits() []fsm.Limit {
	return []fsm.Limit{
		fsm.LimitGroups, fsm.LimitLinks, fsm.LimitSessionsPerGroup, fsm.LimitSessionsPerNode,
		fsm.LimitNamesPerGroup, fsm.LimitNamesPerNode, fsm.LimitMemory,
	}
}

// LimitsReached says who has reached which limit. It costs a pass over the nodes, and one over the
// names that have filled a limit.
func LimitsReached(in Input) map[fsm.Limit]Findings { return newChecker(in).limitsReached() }

func (c *checker) limits(wanted ...fsm.Limit) (all Findings) {
	reached := c.limitsReached()
	for _, limit := range wanted {
		all.add(reached[limit]...)
	}
	return all
}

func (c *checker) limitsReached() map[fsm.Limit]Findings {
	reached := map[fsm.Limit]Findings{}
	add := func(limit fsm.Limit, subject Subject, who, effect string) *Finding {
		f := found(slimcppb.Reason_REASON_LIMIT_REACHED, subject, "%s has reached limits.%s (%d): %s", who, limit, c.view.Max(limit), effect)
		reached[limit] = append(reached[limit], f)
		return f
	}
	if c.view.GroupsFull() {
		c.rateAdmissionLimit(fsm.LimitGroups, add(fsm.LimitGroups, Subject{}, "the fleet", "nodes of further groups wait"))
	}
	if c.view.LinksFull() { // Each pair that lacks its link has a finding of its own.
		add(fsm.LimitLinks, Subject{}, "the fleet", "further pairs of groups get no link").withImpact(None)
	}
	for group := range c.view.Groups() {
		if group.Present >= c.view.Max(fsm.LimitSessionsPerGroup) {
			f := add(fsm.LimitSessionsPerGroup, ofGroup(group.Name), "group "+group.Name, "further nodes wait")
			c.rateAdmissionLimit(fsm.LimitSessionsPerGroup, f.in(group.Name))
		}
	}
	const noRoutes = "its further names get no routes"
	fullGroups := map[string]bool{}
	for node := range c.view.Nodes() {
		if len(node.Sessions) >= c.view.Max(fsm.LimitSessionsPerNode) {
			add(fsm.LimitSessionsPerNode, ofNode(node.ID), "node "+node.ID, "further streams with its id wait").in(node.Group).withImpact(None)
		}
		switch _, limit := c.view.NameRoom(node, 1); {
		case limit == fsm.LimitNamesPerNode:
			c.rateNameLimit(add(limit, ofNode(node.ID), "node "+node.ID, noRoutes), slices.Values([]string{node.ID}))
		case limit == fsm.LimitNamesPerGroup && !fullGroups[node.Group]:
			fullGroups[node.Group] = true
			c.rateNameLimit(add(limit, ofGroup(node.Group), "group "+node.Group, noRoutes), c.view.Members(node.Group))
		}
	}
	if limit, names := c.view.NameLimit(); limit != nil && uint64(names) >= max(limit.GetCapacity(), limit.GetAllowed()) {
		f := found(slimcppb.Reason_REASON_LIMIT_REACHED, Subject{},
			"the replicas' memory is enough for %d names, and the fleet has %d: further names get no routes", limit.GetCapacity(), names)
		c.rateNameLimit(f, nearest.Names(c.view.Nodes(), func(node *fsm.Node) string { return node.ID }))
		reached[fsm.LimitMemory] = Findings{f.in().withRemedy(moreMemory)}
	}
	return reached
}

// rateAdmissionLimit gives a limit on nodes an impact only while a node waits. A fleet may well be
// sized to fill it exactly.
func (c *checker) rateAdmissionLimit(limit fsm.Limit, f *Finding) {
	f.Impact = None
	for _, lockout := range c.view.Lockouts(c.now) {
		waits := lockout.GetCode() == string(limit) && c.now.Sub(time.Unix(0, lockout.GetUnixNanos())) < waitingRisk
		if waits && (f.Groups == nil || f.Subject == ofGroup(lockout.GetGroup())) {
			f.Impact = Unknown
		}
	}
}

// rateNameLimit adds which of some nodes has most names, and of which service. The state does not know
// whether a name was kept out, so the impact is unknown.
func (c *checker) rateNameLimit(f *Finding, nodeIDs iter.Seq[string]) {
	var largest nameUse
	for id := range nodeIDs {
		if use := c.nameUseOf(id); use.names > largest.names {
			largest = use
		}
	}
	f.Impact = Unknown
	if node, ok := c.view.Node(largest.nodeID); ok {
		f.in(node.Group).dueTo(ofNode(node.ID))
		f.Cause += fmt.Sprintf("; node %s has %d, of which %s has %d", node.ID, largest.names, fsm.ServiceOf(largest.service), largest.instances)
	}
}

// nameUse is how many names a node announces, and the service with most of them.
type nameUse struct {
	nodeID           string
	service          fsm.Name
	names, instances int
}

func (c *checker) nameUseOf(nodeID string) nameUse {
	use := nameUse{nodeID: nodeID}
	var service fsm.Name
	instances := 0
	for name := range c.view.NamesOf(nodeID) { // The instances of a service follow each other.
		name.ID = fsm.NoInstance
		if name != service {
			service, instances = name, 0
		}
		use.names++
		instances++
		if instances > use.instances {
			use.service, use.instances = service, instances
		}
	}
	return use
}

// MemoryUsed returns the names as a share of those that fit into memory; 0 if no limit is known.
func MemoryUsed(view *fsm.View) float64 {
	limit, names := view.NameLimit()
	if limit.GetCapacity() == 0 {
		return 0
	}
	return float64(names) / float64(limit.GetCapacity())
}

// memoryRunsOut warns that the names are about to fill the memory.
func (c *checker) memoryRunsOut() *Finding {
	limit, names := c.view.NameLimit()
	used := MemoryUsed(c.view)
	if used < memoryWarning || used >= 1 && uint64(names) >= limit.GetAllowed() {
		return nil
	}
	return found(slimcppb.Reason_REASON_REPLICA_NOTE, Subject{}, "the names take %d%% of the replicas' memory for them", int(100*used)).withRemedy(moreMemory)
}
