package diagnose

import (
	"cmp"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/cluster/keyring"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/topology"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Input is all that a diagnosis depends on.
type Input struct {
	View *fsm.View
	Now  time.Time
	// ReplicaWarnings are the replica's warnings about itself. Keys decrypt the groups' secrets.
	ReplicaWarnings Findings
	Keys            keyring.Keyring
	// SidecarReportOf returns the last report of a node's sidecar about itself, or nil. The function
	// itself may be nil.
	SidecarReportOf func(*fsm.Node) *slimcppb.SidecarReport
	// TrafficReportOf returns the traffic that a node's sidecar has counted on the links that it
	// accepts, or nil. The function itself may be nil.
	TrafficReportOf func(*fsm.Node) *slimcppb.TrafficReport
	// WaitIndex is set by a caller that polls until the fleet has converged, to the WaitIndex of its
	// previous Report. It lets the wait end although names keep changing.
	WaitIndex uint64
}

// checker runs the checks on one view, and caches what they share. It is not safe for concurrent use.
type checker struct {
	view            *fsm.View
	now             time.Time
	keys            keyring.Keyring
	obstacles       *LinkObstacles
	nodeCache       map[string]*fsm.Node
	sidecarReportOf func(*fsm.Node) *slimcppb.SidecarReport
	// cachedRecentIndex caches the result of firstRecentIndex; 0 until it is needed.
	cachedRecentIndex uint64
	topoPaths         topologyPaths
	// These cache the results of isHub, isIsolated, roleOfDownGroup and topologyOfAllGroups.
	isIsolatedCache        map[string]bool
	isHubCache             map[string]bool
	roleCache              map[string]downGroupRole
	allGroupsTopologyCache *topology.Graph
	// input supplies the traffic from which checkStalls computes its findings. stallCache caches them.
	input      Input
	stallCache Findings
}

func newChecker(in Input) *checker {
	c := &checker{
		view: in.View, now: in.Now, keys: in.Keys, sidecarReportOf: in.SidecarReportOf, obstacles: NewLinkObstacles(in.View),
		nodeCache: map[string]*fsm.Node{}, isHubCache: map[string]bool{}, roleCache: map[string]downGroupRole{}, input: in,
		isIsolatedCache: map[string]bool{},
	}
	c.topoPaths = c.newTopologyPaths()
	return c
}

// cachedNode looks a node up and caches the result, since the checks look up a gateway again for each
// of its links and each class of names.
func (c *checker) cachedNode(id string) (*fsm.Node, bool) {
	node, known := c.nodeCache[id]
	if !known {
		node, _ = c.view.Node(id)
		c.nodeCache[id] = node
	}
	return node, node != nil
}

// Counts has the numbers of a fleet's nodes, links and routes, by state.
type Counts struct {
	Nodes, ConnectedNodes, NodesWithSidecar, DepartedNodes uint64
	Links, AppliedLinks                                    uint64
	// UnlinkedPairs counts the pairs of groups that should have a link and have none. PairsAwaitingNode
	// counts the pairs that get a link once both groups have a node.
	UnlinkedPairs, PairsAwaitingNode                   uint64
	Routes, AppliedRoutes, PendingRoutes, FailedRoutes uint64
	// NodesWithOverdueRoutes counts the nodes with routes or removals that are overdue or have failed.
	NodesWithOverdueRoutes uint64
}

// Report is the diagnosis of a fleet.
type Report struct {
	Counts
	Findings Findings
	// SinglePointsOfFailure has a finding for each node whose loss would separate other groups. Nothing
	// is wrong yet, so these are not in Findings.
	SinglePointsOfFailure Findings
	// FailedReplicas has a finding for each replica that is down or out of service. The fleet works
	// without it, so these are not in Findings either.
	FailedReplicas Findings
	// WaitIndex is the log index at which a wait for convergence began. A caller that polls passes it
	// in its next Input, so that the routes of later names do not prolong the wait.
	WaitIndex uint64
}

// Converged reports whether every node has the links and routes that it should, that is, no finding is blocking.
func (r *Report) Converged() bool {
	return !slices.ContainsFunc(r.Findings, func(f *Finding) bool { return f.Blocking })
}

// OnlyRoutineWorkPending reports whether the fleet has not converged, but only because of normal work
// in progress, such as the routes of new names.
func (r *Report) OnlyRoutineWorkPending() bool {
	return !r.Converged() && !slices.ContainsFunc(r.Findings, func(f *Finding) bool { return f.Blocking && !f.Routine })
}

// Fleet runs every check. Its cost grows with the fleet's names and links, not with its routes.
func Fleet(in Input) *Report {
	c := newChecker(in)
	report := c.checkFaults(in.WaitIndex)
	report.Findings.add(c.checkWarnings(in.ReplicaWarnings)...)
	report.SinglePointsOfFailure = c.checkSinglePointsOfFailure()
	report.FailedReplicas = c.checkFailedReplicas()
	return report
}

// checkFailedReplicas finds the replicas that the leader has marked as failed.
func (c *checker) checkFailedReplicas() (all Findings) {
	for replica := range c.view.Replicas() {
		if replica.Failure != "" {
			all.add(newFinding(slimcppb.Reason_REASON_REPLICA_FAILED, Subject{}, "replica %s is out of service: %s", fsm.ReplicaName(replica.ID), replica.Failure))
		}
	}
	return all
}

// Faults runs the checks of Fleet, except checkWarnings and those for single points of failure and failed
// replicas, whose findings put no message at risk and do not block convergence. It is cheaper, for callers that
// poll often.
func Faults(in Input) *Report { return newChecker(in).checkFaults(in.WaitIndex) }

func (c *checker) checkFaults(waitIndex uint64) *Report {
	r := &Report{}
	classes := c.view.NameClasses()
	c.checkAndCountNodes(r)
	for group := range c.view.Groups() {
		r.Findings.add(c.addHubLossText(c.checkOutage(group)))
	}
	c.checkAndCountUnlinkedPairs(r)
	c.checkAndCountLinks(r)
	confirmed := c.checkAllBacklogs(r, classes)
	for _, class := range classes {
		r.Findings.add(c.checkNameClassPathLength(class))
	}
	r.Findings.add(c.checkMultiGroupServices()...)
	r.Findings.add(c.checkRequiredServices()...)
	r.Findings.add(c.checkLimits(Limits()...)...)
	r.Findings.add(c.checkTopologyTemplate(), c.checkNothingLinked())
	r.Findings.add(c.newAdmissionChecker(c.view.Fleet()).checkGroupCredentials("")...)
	r.Findings.add(c.checkStalls()...)
	r.Findings.add(c.checkUnguardedLinks()...)
	c.downgradeSpareOutages(r.Findings)
	c.adviseOnDuplicateIDs(r.Findings)
	c.setWaitIndex(r, waitIndex, confirmed)
	return r
}

func (c *checker) checkAndCountNodes(r *Report) {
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
			r.NodesWithSidecar++
		}
	}
}

func (c *checker) checkAndCountUnlinkedPairs(r *Report) {
	for a, b := range c.view.WantedPairs() {
		if _, linked := c.view.LinkBetween(a, b); linked {
			continue
		}
		r.Findings.add(c.unlinkedFinding(a, b))
		if c.view.Allowed(a, b) {
			r.UnlinkedPairs++
		} else {
			r.PairsAwaitingNode++
		}
	}
}

func (c *checker) checkAndCountLinks(r *Report) {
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

// checkWarnings returns the findings about what looks wrong or will go wrong, but loses no message now.
func (c *checker) checkWarnings(ofReplica Findings) (advice Findings) {
	advice.add(ofReplica...)
	for _, lockout := range c.view.Lockouts(c.now) {
		advice.add(c.refusedRegistrationFinding(lockout))
	}
	advice.add(c.checkNameRules()...)
	advice.add(c.checkRefusedTenants()...)
	advice.add(c.checkNameMemory())
	advice.add(c.checkMisleadingEndpoints()...)
	for node := range c.view.Nodes() {
		advice.add(checkMalformedEndpoint(node), c.checkDrained(node), c.checkSidecarWrites(node), c.checkUnreachedReplicas(node))
	}
	advice.add(CaseMismatches(c.view, c.view.Fleet())...)
	advice.add(c.checkGroupsInNoSegment()...)
	advice.add(c.checkSharedIdentities()...)
	return advice
}

// Summary returns the findings in short form, for people to read while messages are at risk. The outage
// of a group comes first, and replaces all findings that follow from it. Routine work is left out.
func (r *Report) Summary() Findings {
	var first, rest Findings
	outages := map[string]*Finding{}
	for _, f := range r.Findings {
		if isOutage(f) {
			outage := *f
			outage.Cause, outage.Blocking = f.outageSummary, !f.aboutSpareHub
			first, outages[f.Subject.Name] = append(first, &outage), &outage
		}
	}
	for _, f := range r.Findings {
		explained := f.Routine || f.explainedByOther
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

// NodeFindings returns the findings about a node, its links and its group's outage, the worst first. It
// also works for a node that is not in the state, such as one whose registration was refused.
func NodeFindings(in Input, id string) Findings {
	c := newChecker(in)
	var all Findings
	if lockout := c.view.Lockouts(c.now).Of(id, ""); lockout != nil { // an unauthenticated client may have used this id, so go on to check the node itself
		all.add(c.refusedRegistrationFinding(lockout))
	}
	node, ok := c.view.Node(id)
	if !ok {
		return all
	}
	if group, ok := c.view.Group(node.Group); ok {
		all.add(c.addHubLossText(c.checkOutage(group)))
	}
	all.add(c.nodeFaults(node)...)
	for link := range c.view.Links() {
		if link.SourceNode == id || cmp.Or(link.DestNode, link.EndpointNode) == id {
			all.add(c.linkFaults(link)...)
		}
	}
	all.add(c.checkNodeBacklog(node).Where(func(f *Finding) bool { return !f.Routine && !f.explainedByOther })...)
	isOwn := func(f *Finding) bool {
		return f.Subject == nodeSubject(id) || f.Subject == groupSubject(node.Group) || slices.Contains(f.Related, nodeSubject(id))
	}
	all.add(append(c.checkLimits(Limits()...), c.checkMisleadingEndpoints()...).Where(isOwn)...)
	all.add(checkMalformedEndpoint(node), c.newAdmissionChecker(c.view.Fleet()).checkCredentials(node), c.checkDrained(node), c.checkSidecarWrites(node), c.checkUnreachedReplicas(node))
	all.add(slices.Concat(c.checkStalls(), c.checkUnguardedLinks(), c.checkRefusedTenants(), c.checkGroupsInNoSegment()).Where(func(f *Finding) bool { return f.Concerns(node.Group) })...)
	c.downgradeSpareOutages(all)
	c.adviseOnDuplicateIDs(all)
	return all.WorstFirst()
}
