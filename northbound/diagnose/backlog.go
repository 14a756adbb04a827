package diagnose

import (
	"cmp"
	"fmt"
	"math"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// routeBacklog counts the routes and route removals that a node has not yet acknowledged, and the
// routes that it has refused.
type routeBacklog struct {
	pendingRoutes, failedRoutes, pendingRemovals uint64
	// The first pending route, failed route and pending removal serve as examples in the findings.
	firstPendingText, firstFailedText string
	firstRemoval                      *fsm.Tombstone
	// oldestPendingIndex is the log index of the oldest change for which a route over a working link is
	// pending. It is 0 if all pending routes wait for their links.
	oldestPendingIndex uint64
}

// backlogsByNode maps a node's id to its backlog.
type backlogsByNode map[string]*routeBacklog

func (all backlogsByNode) getOrAdd(id string) *routeBacklog {
	if all[id] == nil {
		all[id] = &routeBacklog{}
	}
	return all[id]
}

// checkAllBacklogs counts every node's applied, pending and failed routes into r, and adds findings
// about the routes and route removals that are not done. Of the nodes with such a finding, it returns
// the lowest log index up to which one has acknowledged its routes.
func (c *checker) checkAllBacklogs(r *Report, classes []*fsm.NameClass) (confirmed uint64) {
	all := backlogsByNode{}
	for _, class := range classes {
		for id, link := range c.view.Forwarders(c.view.Paths(class.Class)) {
			if node, ok := c.cachedNode(id); ok {
				c.countRoutes(&r.Counts, all, class, link, node)
			}
		}
	}
	c.countRemovals(all)
	confirmed = math.MaxUint64
	for node := range c.view.Nodes() {
		own := c.backlogFindings(&r.Counts, all, node)
		if len(own) > 0 {
			confirmed = min(confirmed, node.Acked)
		}
		if own.Impact() > None {
			r.NodesWithOverdueRoutes++
		}
		r.Findings.add(own...)
	}
	return confirmed
}

// checkNodeBacklog returns the findings about one node's pending and failed routes, and its pending
// route removals.
func (c *checker) checkNodeBacklog(node *fsm.Node) Findings {
	forwarding := c.view.ForwardingLinks(node.ID)
	if forwarding.Empty() {
		return nil
	}
	counts, all := &Counts{}, backlogsByNode{}
	for _, class := range c.view.NameClasses() {
		for _, link := range forwarding.Links(class.Records[0]) {
			c.countRoutes(counts, all, class, link, node)
		}
	}
	c.countRemovals(all)
	return c.backlogFindings(counts, all, node)
}

// backlogFindings adds a node's pending and failed routes to counts, and returns the findings about
// them. countRoutes and countRemovals must have filled in all before.
func (c *checker) backlogFindings(counts *Counts, all backlogsByNode, node *fsm.Node) (own Findings) {
	c.countFailedRoutes(counts, all, node)
	if b := all[node.ID]; b != nil {
		counts.PendingRoutes += b.pendingRoutes
		counts.FailedRoutes += b.failedRoutes
		own.add(c.checkPendingRoutes(node, b), checkFailedRoutes(node, b), c.checkPendingRemovals(node, b))
	}
	own.add(c.checkForbiddenRoutes(node))
	return own
}

// setImpactByAge sets the impact of a finding about a node's pending routes or removals: it has none
// until the oldest pending change, at log index oldest, is overdue.
func (c *checker) setImpactByAge(f *Finding, node *fsm.Node, oldest uint64) *Finding {
	session, connected := node.CommandSession()
	f.explainedByOther = !connected || node.Silent
	// A node that has just registered again must acknowledge all its routes again, so old changes are
	// not overdue then.
	if c.isRecentByStateClock(session.RegisteredAt) || c.isRecentByStateClock(node.LastSession.At) || !c.isOverdue(oldest) {
		f.Impact, f.Routine = None, !f.explainedByOther
		return f
	}
	f.explainedByOther = f.explainedByOther && c.checkNodeUnavailable(node).Impact > None
	return f.withDetail("some have been due for more than %v", overdueAfter)
}

func (c *checker) checkPendingRoutes(node *fsm.Node, b *routeBacklog) *Finding {
	if b.pendingRoutes == 0 {
		return nil
	}
	f := nodeFinding(slimcppb.Reason_REASON_ROUTE_PENDING, node, "node %s: routes not applied: %d, among them %s", node.ID, b.pendingRoutes, b.firstPendingText)
	if b.oldestPendingIndex == 0 {
		f.explainedByOther = true
		return f.withImpact(None)
	}
	return c.setImpactByAge(f, node, b.oldestPendingIndex)
}

func checkFailedRoutes(node *fsm.Node, b *routeBacklog) *Finding {
	if b.failedRoutes == 0 {
		return nil
	}
	return nodeFinding(slimcppb.Reason_REASON_ROUTE_FAILED, node, "node %s: routes failed: %d, among them %s", node.ID, b.failedRoutes, b.firstFailedText)
}

// checkPendingRemovals finds a node that has not confirmed the removal of withdrawn names. That reveals
// a stuck node even if every name is withdrawn before its route would be overdue.
func (c *checker) checkPendingRemovals(node *fsm.Node, b *routeBacklog) *Finding {
	first := b.firstRemoval
	if first == nil {
		return nil
	}
	f := nodeFinding(slimcppb.Reason_REASON_REMOVAL_PENDING, node, "node %s may still hold the routes of %s", node.ID, plural(int(b.pendingRemovals), "withdrawn name")).
		withDetail("the first is %v of node %s, withdrawn at %s", first.Name, first.Announcer.NodeID, c.formatTime(first.RemovedAt))
	return c.setImpactByAge(f, node, first.Revision)
}

func (c *checker) checkForbiddenRoutes(node *fsm.Node) *Finding {
	if !node.Connected() || node.Acked >= c.view.RulesRevision() || c.view.ForwardingLinks(node.ID).Empty() {
		return nil
	}
	f := nodeFinding(slimcppb.Reason_REASON_REMOVAL_PENDING, node, "node %s has not confirmed the latest paths and rules, so it may still hold routes that a rule forbids", node.ID)
	return c.setImpactByAge(f, node, c.view.RulesRevision())
}

func (c *checker) countRemovals(all backlogsByNode) {
	for tombstone := range c.view.Tombstones() {
		for _, node := range c.view.AwaitedBy(tombstone) {
			b := all.getOrAdd(node.ID)
			b.pendingRemovals++
			if b.firstRemoval == nil || tombstone.Revision < b.firstRemoval.Revision {
				b.firstRemoval = tombstone
			}
		}
	}
}

// countRoutes counts a node's routes over one link for a class of names (names with the same paths). It
// does not visit each route, since a fleet may have a million: either all of them are pending, or only
// those newer than the log index that the node has acknowledged.
func (c *checker) countRoutes(counts *Counts, all backlogsByNode, class *fsm.NameClass, link *fsm.Link, node *fsm.Node) {
	pending := c.pendingNames(class, link, node)
	counts.Routes += uint64(len(class.Records))
	counts.AppliedRoutes += uint64(len(class.Records) - len(pending))
	if len(pending) == 0 {
		return
	}
	if c.endsAtDownSpareHub(link) {
		counts.PendingRoutes += uint64(len(pending))
		return
	}
	b := all.getOrAdd(node.ID)
	b.pendingRoutes += uint64(len(pending))
	if b.firstPendingText == "" {
		b.firstPendingText = c.describeFirstPending(pending, link, node)
	}
	if link.Status == fsm.LinkApplied && push.GroupConnected(c.view, link.PeerGroup(node.Group)) {
		oldest := c.oldestUnconfirmedIndex(class, link, node)
		b.oldestPendingIndex = min(cmp.Or(b.oldestPendingIndex, oldest), oldest)
	}
}

// oldestUnconfirmedIndex returns the log index of the first change that a node has not acknowledged,
// among the routes of a class of names (names with the same paths). A route's own revision would not
// do: it is the index of the route's last change, which is always recent in a busy service.
func (c *checker) oldestUnconfirmedIndex(class *fsm.NameClass, link *fsm.Link, node *fsm.Node) uint64 {
	oldest := c.view.Index()
	if newer := class.Newer(node.Acked); len(newer) > 0 {
		// A route cannot be due before its path and link exist. So use their log index if the name is
		// older, as for a node that had no such route so far.
		oldest = max(newer[0].Revision, c.view.TreesRevision(), link.RevisionAt(node.ID))
	}
	if floor := c.view.RouteRevision(link, node.ID, class.Records[0]); floor > node.Acked {
		oldest = min(oldest, floor)
	}
	return oldest
}

// pendingNames returns those names of a class (names with the same paths) whose routes over a link the
// node has not acknowledged. Names whose routes the node has refused may be among them.
func (c *checker) pendingNames(class *fsm.NameClass, link *fsm.Link, node *fsm.Node) []*fsm.NameRecord {
	floor := c.view.RouteRevision(link, node.ID, class.Records[0]) // log index of the last change to the oldest of these routes
	if link.Status != fsm.LinkApplied || floor > node.Acked {
		return class.Records
	}
	return class.Newer(node.Acked)
}

// describeFirstPending describes the first route that is pending and not refused. It returns "" if all
// are refused.
func (c *checker) describeFirstPending(names []*fsm.NameRecord, link *fsm.Link, node *fsm.Node) string {
	for _, record := range names {
		if status, reason := c.routeStatus(link, node, record); status == fsm.RoutePending {
			return fmt.Sprintf("%v over link %s: %s", record.Name, link.ID, reason)
		}
	}
	return ""
}

// countFailedRoutes counts a node's refused routes as failed, and subtracts them from the applied or pending routes.
func (c *checker) countFailedRoutes(counts *Counts, all backlogsByNode, node *fsm.Node) {
	for _, failure := range node.Failures {
		link, record := c.failedRoute(node, failure)
		if record == nil || c.endsAtDownSpareHub(link) {
			continue
		}
		b := all.getOrAdd(node.ID)
		b.failedRoutes++
		b.firstFailedText = cmp.Or(b.firstFailedText, fmt.Sprintf("%v over link %s: %s", failure.Name, failure.LinkID, failure.Error))
		if link.Status == fsm.LinkApplied && c.view.RouteRevision(link, node.ID, record) <= node.Acked {
			counts.AppliedRoutes--
		} else {
			b.pendingRoutes--
		}
	}
}

// failedRoute returns the link and the name of a route that the node has refused. It returns nil if the
// route is no longer wanted, or has changed since the refusal.
func (c *checker) failedRoute(node *fsm.Node, failure fsm.RouteFailure) (*fsm.Link, *fsm.NameRecord) {
	link, linked := c.view.Link(failure.LinkID)
	if !linked || !link.Live() || link.DestNode == "" || link.End(node.Group) != node.ID {
		return nil, nil
	}
	record, announced := c.view.NameRecord(failure.Name)
	if !announced || !c.view.Forwards(link, node.Group, record) || failure.Revision < c.view.RouteRevision(link, node.ID, record) {
		return nil, nil
	}
	return link, record
}

// routeStatus returns the status of a route at the node that should have it, and why it is not applied.
func (c *checker) routeStatus(link *fsm.Link, node *fsm.Node, record *fsm.NameRecord) (fsm.RouteStatus, string) {
	if status, reason := c.view.StatusOfRoute(link, node, record); status != fsm.RoutePending {
		return status, reason
	}
	if link.Status != fsm.LinkApplied {
		return fsm.RoutePending, "the link is not up"
	}
	if absence := c.checkNodeUnavailable(node); absence != nil {
		return fsm.RoutePending, absence.Cause
	}
	if wait := routeWaitText(node.Wait); wait != "" {
		return fsm.RoutePending, "routes of the node wait " + wait
	}
	revision := c.view.RouteRevision(link, node.ID, record)
	return fsm.RoutePending, fmt.Sprintf("the node has confirmed index %d, the route is of index %d", node.Acked, revision)
}

// routeWaitText describes what the routes of a node wait for. It returns "" if the leader has recorded no reason.
func routeWaitText(wait fsm.RouteWait) string {
	node, link := shortenValue(wait.NodeID), shortenValue(wait.LinkID)
	switch wait.Reason {
	case slimcppb.WaitReason_WAIT_REASON_TURN:
		if wait.NodeID != "" {
			return "until node " + node + " has its routes over the other hub"
		}
		return "for their turn: groups that are nearer to the name move first"
	case slimcppb.WaitReason_WAIT_REASON_NO_CONNECTION:
		return fmt.Sprintf("for link %s: the node says that it has no such connection", link)
	case slimcppb.WaitReason_WAIT_REASON_TWO_CONNECTIONS:
		return fmt.Sprintf("until the older of two connections of link %s has ended", link)
	case slimcppb.WaitReason_WAIT_REASON_RESTORE:
		return "until all nodes have been read after a restore"
	case slimcppb.WaitReason_WAIT_REASON_OLD_ROUTE:
		return fmt.Sprintf("until node %s has deleted its old routes over link %s", node, link)
	case slimcppb.WaitReason_WAIT_REASON_OLD_CONNECTION:
		return fmt.Sprintf("until the connection of link %s has ended at node %s, which cannot delete its old routes", link, node)
	case slimcppb.WaitReason_WAIT_REASON_REPORT:
		return fmt.Sprintf("until node %s has told its peers that it has lost link %s", node, link)
	case slimcppb.WaitReason_WAIT_REASON_UNREAD:
		return fmt.Sprintf("until a peer's route list shows that node %s has given up its old routes", node)
	}
	return ""
}
