package diagnose

import (
	"cmp"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
	"github.com/slim-cp/slim-cp/keyring"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Input is all that a diagnosis depends on.
type Input struct {
	View *fsm.View
	Now  time.Time
	// Notes are what the replica has to say of itself, and Keys decrypt the groups' secrets.
	Notes []string
	Keys  keyring.Keyring
	// Sidecar returns what a node's sidecar says of itself, or nil. It may be nil.
	Sidecar func(*fsm.Node) *slimcppb.SidecarReport
	// Traffic returns what a node's sidecar has counted on the links that it accepts, or nil. It may be nil.
	Traffic func(*fsm.Node) *slimcppb.TrafficReport
	// WaitIndex is that of the last report, for a caller who waits.
	WaitIndex uint64
}

// checker has the checks. It belongs to one goroutine.
type checker struct {
	view    *fsm.View
	now     time.Time
	keys    keyring.Keyring
	pairs   *Pairs
	nodes   map[string]*fsm.Node
	sidecar func(*fsm.Node) *slimcppb.SidecarReport
	// recentFrom is the result of firstRecentIndex, once that has been needed.
	recentFrom uint64
	layout     layout
	// hubs, roles and named remember the results of isHub, roleOf and namedTopology.
	hubs  map[string]bool
	roles map[string]role
	named *topology.Graph
	// stalled is the result of stalls, once that has been needed. It follows from the traffic of input.
	input   Input
	stalled Findings
}

func newChecker(in Input) *checker {
	c := &checker{
		view: in.View, now: in.Now, keys: in.Keys, sidecar: in.Sidecar, pairs: NewPairs(in.View),
		nodes: map[string]*fsm.Node{}, hubs: map[string]bool{}, roles: map[string]role{}, input: in,
	}
	c.layout = c.newLayout()
	return c
}

// node remembers what it has looked up, since a gateway is needed for each of its links and classes of names.
func (c *checker) node(id string) (*fsm.Node, bool) {
	node, known := c.nodes[id]
	if !known {
		node, _ = c.view.Node(id)
		c.nodes[id] = node
	}
	return node, node != nil
}

// Counts say how much of a fleet is as it should be.
type Counts struct {
	Nodes, ConnectedNodes, HeldNodes, DepartedNodes uint64
	Links, AppliedLinks                             uint64
	// UnlinkedPairs should have a link. WaitingPairs will, once both groups have a node.
	UnlinkedPairs, WaitingPairs                        uint64
	Routes, AppliedRoutes, PendingRoutes, FailedRoutes uint64
	// OverdueNodes are those with routes or removals that are overdue or have failed.
	OverdueNodes uint64
}

// Report is the diagnosis of a fleet.
type Report struct {
	Counts
	Findings Findings
	// SinglePoints are about the nodes whose loss would separate other groups. Nothing is wrong yet, so
	// they are apart from the findings.
	SinglePoints Findings
	// WaitIndex is for the next Input of a caller who waits.
	WaitIndex uint64
}

// Converged reports whether every node holds what it should.
func (r *Report) Converged() bool {
	return !slices.ContainsFunc(r.Findings, func(f *Finding) bool { return f.Blocking })
}

// Busy reports whether only routine work keeps the fleet from being converged.
func (r *Report) Busy() bool {
	return !r.Converged() && !slices.ContainsFunc(r.Findings, func(f *Finding) bool { return f.Blocking && !f.Routine })
}

// Fleet runs every check. It costs the names and links of the fleet, not its routes.
func Fleet(in Input) *Report {
	c := newChecker(in)
	report := c.faults(in.WaitIndex)
	report.Findings.add(c.advice(in.Notes)...)
	report.SinglePoints = c.singlePoints()
	return report
}

// Faults is Fleet without the advice and the single points of failure, which have no impact and block nothing.
// It is for readers that ask often.
func Faults(in Input) *Report { return newChecker(in).faults(in.WaitIndex) }

func (c *checker) faults(waitIndex uint64) *Report {
	r := &Report{}
	classes := c.view.NameClasses()
	c.surveyNodes(r)
	for group := range c.view.Groups() {
		r.Findings.add(c.withRole(c.outage(group)))
	}
	c.surveyPairs(r)
	c.surveyLinks(r)
	confirmed := c.surveyBacklogs(r, classes)
	for _, class := range classes {
		r.Findings.add(c.longPath(class))
	}
	r.Findings.add(c.spreadServiceFaults()...)
	r.Findings.add(c.limits(Limits()...)...)
	r.Findings.add(c.failedTemplate())
	r.Findings.add(c.stalls()...)
	r.Findings.add(c.unguardedLinks()...)
	c.excuseSpares(r.Findings)
	c.blameDuplicates(r.Findings)
	c.endWait(r, waitIndex, confirmed)
	return r
}

func (c *checker) surveyNodes(r *Report) {
	for node := range c.view.Nodes() {
		r.Findings.add(c.nodeFaults(node)...)
		if node.State == fsm.NodeDeparted {
			r.DepartedNodes++
			continue
		}
		r.Nodes++
		if node.Connected() {
			r.ConnectedNodes++
		}
		if node.HasSidecar() {
			r.HeldNodes++
		}
	}
}

func (c *checker) surveyPairs(r *Report) {
	for a, b := range c.view.WantedPairs() {
		if _, linked := c.view.LinkBetween(a, b); linked {
			continue
		}
		r.Findings.add(c.unlinked(a, b))
		if c.view.Allowed(a, b) {
			r.UnlinkedPairs++
		} else {
			r.WaitingPairs++
		}
	}
}

func (c *checker) surveyLinks(r *Report) {
	for link := range c.view.Links() {
		r.Findings.add(c.linkFaults(link)...)
		if link.Live() {
			r.Links++
		}
		if link.Status == fsm.LinkApplied {
			r.AppliedLinks++
		}
	}
}

// advice returns what looks wrong, or will go wrong, and costs no message now.
func (c *checker) advice(notes []string) (advice Findings) {
	for _, note := range notes {
		advice.add(found(slimcppb.Reason_REASON_REPLICA_NOTE, Subject{}, "%s", note))
	}
	for _, lockout := range c.view.Lockouts(c.now) {
		advice.add(c.lockedOut(lockout))
	}
	advice.add(c.admission(c.view.Fleet()).findings("")...)
	advice.add(c.ruleAdvice()...)
	advice.add(c.refusedTenants()...)
	advice.add(c.memoryRunsOut())
	advice.add(c.suspectEndpoints()...)
	for node := range c.view.Nodes() {
		advice.add(undialable(node), c.drained(node), c.cannotWrite(node), c.unreachedReplicas(node))
	}
	advice.add(CaseMismatches(c.view, c.view.Fleet())...)
	advice.add(c.outsideSegments()...)
	return advice
}

// Summary returns the findings as people want them while messages are at risk. A group without a
// connected node comes first, and stands for all that follows from it. Routine work is left out.
func (r *Report) Summary() Findings {
	var first, rest Findings
	outages := map[string]*Finding{}
	for _, f := range r.Findings {
		if isOutage(f) {
			outage := *f
			outage.Cause, outage.Blocking = f.incident, !f.ofSpare
			first, outages[f.Subject.Name] = append(first, &outage), &outage
		}
	}
	for _, f := range r.Findings {
		explained := f.Routine || f.secondary
		for _, group := range f.Groups {
			if outage := outages[group]; outage != nil && reasons[f.Reason].followsOutage {
				explained, outage.Impact = true, max(outage.Impact, f.Impact)
			}
		}
		if !explained {
			rest.add(f)
		}
	}
	return append(first.WorstFirst(), rest.WorstFirst()...)
}

// Node returns what Fleet says of a node, its links and its group's outage, the worst first. The node
// need not have a record.
func Node(in Input, id string) Findings {
	c := newChecker(in)
	var all Findings
	if lockout := c.view.Lockouts(c.now).Of(id, ""); lockout != nil { // It may be that of a stranger who has claimed the id.
		all.add(c.lockedOut(lockout))
	}
	node, ok := c.view.Node(id)
	if !ok {
		return all
	}
	if group, ok := c.view.Group(node.Group); ok {
		all.add(c.withRole(c.outage(group)))
	}
	all.add(c.nodeFaults(node)...)
	for link := range c.view.Links() {
		if link.SourceNode == id || cmp.Or(link.DestNode, link.EndpointNode) == id {
			all.add(c.linkFaults(link)...)
		}
	}
	all.add(c.nodeBacklog(node).Where(func(f *Finding) bool { return !f.Routine && !f.secondary })...)
	isOwn := func(f *Finding) bool {
		return f.Subject == ofNode(id) || f.Subject == ofGroup(node.Group) || slices.Contains(f.Related, ofNode(id))
	}
	all.add(append(c.limits(Limits()...), c.suspectEndpoints()...).Where(isOwn)...)
	all.add(undialable(node), c.admission(c.view.Fleet()).check(node), c.drained(node), c.cannotWrite(node), c.unreachedReplicas(node))
	all.add(slices.Concat(c.stalls(), c.unguardedLinks(), c.refusedTenants(), c.outsideSegments()).Where(func(f *Finding) bool { return f.Concerns(node.Group) })...)
	c.excuseSpares(all)
	c.blameDuplicates(all)
	return all.WorstFirst()
}
