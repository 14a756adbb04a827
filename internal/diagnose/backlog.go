package diagnose

import (
	"cmp"
	"fmt"
	"math"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// backlog is what a node has yet to confirm.
type backlog struct {
	pending, failed, removals uint64
	// The first of each kind stands for the others.
	firstPending, firstFailed string
	firstRemoval              *fsm.Tombstone
	// oldestRoute is the index of the oldest change for which a route over a working link is pending.
	// It is 0 if all wait for their links.
	oldestRoute uint64
}

// backlogs are by node id.
type backlogs map[string]*backlog

func (all backlogs) of(id string) *backlog {
	if all[id] == nil {
		all[id] = &backlog{}
	}
	return all[id]
}

// surveyBacklogs reports routes and removals. It returns the least index that a node with some has confirmed.
func (c *checker) surveyBacklogs(r *Report, classes []*fsm.NameClass) (confirmed uint64) {
	all := backlogs{}
	for _, class := range classes {
		for id, link := range c.view.Forwarders(c.view.Paths(class.Class)) {
			if node, ok := c.node(id); ok {
				c.countRoutes(&r.Counts, all, class, link, node)
			}
		}
	}
	c.countRemovals(all)
	confirmed = math.MaxUint64
	for node := range c.view.Nodes() {
		own := c.backlogOf(&r.Counts, all, node)
		if len(own) > 0 {
			confirmed = min(confirmed, node.Acked)
		}
		if own.Impact() > None {
			r.OverdueNodes++
		}
		r.Findings.add(own...)
	}
	return confirmed
}

// nodeBacklog is surveyBacklogs for one node.
func (c *checker) nodeBacklog(node *fsm.Node) Findings {
	forwarding := c.view.ForwardingLinks(node.ID)
	if forwarding.Empty() {
		return nil
	}
	counts, all := &Counts{}, backlogs{}
	for _, class := range c.view.NameClasses() {
		for _, link := range forwarding.Links(class.Records[0]) {
			c.countRoutes(counts, all, class, link, node)
		}
	}
	c.countRemovals(all)
	return c.backlogOf(counts, all, node)
}

// backlogOf returns the findings of a node whose routes and removals have been counted.
func (c *checker) backlogOf(counts *Counts, all backlogs, node *fsm.Node) (own Findings) {
	c.countFailures(counts, all, node)
	if b := all[node.ID]; b != nil {
		counts.PendingRoutes += b.pending
		counts.FailedRoutes += b.failed
		own.add(c.pendingRoutes(node, b), failedRoutes(node, b), c.pendingRemovals(node, b))
	}
	own.add(c.forbiddenRoutes(node))
	return own
}

// rated gives the finding about a node's work its impact, by the index of the oldest change that waits.
func (c *checker) rated(f *Finding, node *fsm.Node, oldest uint64) *Finding {
	session, connected := node.CommandSession()
	f.secondary = !connected || node.Silent
	// A new session confirms everything anew, however old that is.
	if c.isRecentChange(session.RegisteredAt) || c.isRecentChange(node.LastSession.At) || !c.isOverdue(oldest) {
		f.Impact, f.Routine = None, !f.secondary
		return f
	}
	f.secondary = f.secondary && c.absence(node).Impact > None
	return f.withDetail("some have been due for more than %v", overdueAfter)
}

func (c *checker) pendingRoutes(node *fsm.Node, b *backlog) *Finding {
	if b.pending == 0 {
		return nil
	}
	f := aboutNode(slimcppb.Reason_REASON_ROUTE_PENDING, node, "node %s: routes not applied: %d, among them %s", node.ID, b.pending, b.firstPending)
	if b.oldestRoute == 0 {
		f.secondary = true
		return f.withImpact(None)
	}
	return c.rated(f, node, b.oldestRoute)
}

func failedRoutes(node *fsm.Node, b *backlog) *Finding {
	if b.failed == 0 {
		return nil
	}
	return aboutNode(slimcppb.Reason_REASON_ROUTE_FAILED, node, "node %s: routes failed: %d, among them %s", node.ID, b.failed, b.firstFailed)
}

// pendingRemovals finds a stuck node also where every name ends before its route would be overdue.
func (c *checker) pendingRemovals(node *fsm.Node, b *backlog) *Finding {
	first := b.firstRemoval
	if first == nil {
		return nil
	}
	f := aboutNode(slimcppb.Reason_REASON_REMOVAL_PENDING, node, "node %s may still hold the routes of %s", node.ID, plural(int(b.removals), "withdrawn name")).
		withDetail("the first is %v of node %s, withdrawn at %s", first.Name, first.Announcer.NodeID, c.at(first.RemovedAt))
	return c.rated(f, node, first.Revision)
}

func (c *checker) forbiddenRoutes(node *fsm.Node) *Finding {
	if !node.Connected() || node.Acked >= c.view.RulesRevision() || c.view.ForwardingLinks(node.ID).Empty() {
		return nil
	}
	f := aboutNode(slimcppb.Reason_REASON_REMOVAL_PENDING, node, "node %s has not confirmed the latest paths and rules, so it may still hold routes that a rule forbids", node.ID)
	return c.rated(f, node, c.view.RulesRevision())
}

func (c *checker) countRemovals(all backlogs) {
	for tombstone := range c.view.Tombstones() {
		for _, node := range c.view.AwaitedBy(tombstone) {
			b := all.of(node.ID)
			b.removals++
			if b.firstRemoval == nil || tombstone.Revision < b.firstRemoval.Revision {
				b.firstRemoval = tombstone
			}
		}
	}
}

// countRoutes counts a node's routes of a class over one link, without a look at each of a fleet's
// million. Either all are pending, or those that are newer than what the node has confirmed.
func (c *checker) countRoutes(counts *Counts, all backlogs, class *fsm.NameClass, link *fsm.Link, node *fsm.Node) {
	pending := c.pendingNames(class, link, node)
	counts.Routes += uint64(len(class.Records))
	counts.AppliedRoutes += uint64(len(class.Records) - len(pending))
	if len(pending) == 0 {
		return
	}
	if c.endsAtSpare(link) {
		counts.PendingRoutes += uint64(len(pending))
		return
	}
	b := all.of(node.ID)
	b.pending += uint64(len(pending))
	if b.firstPending == "" {
		b.firstPending = c.firstPending(pending, link, node)
	}
	if link.Status == fsm.LinkApplied && push.GroupConnected(c.view, link.PeerGroup(node.Group)) {
		oldest := c.oldestChange(class, link, node)
		b.oldestRoute = min(cmp.Or(b.oldestRoute, oldest), oldest)
	}
}

// oldestChange returns the index of the first change of a class's routes that a node has not confirmed.
// The revision of a route is that of its last change, which is always recent in a busy service.
func (c *checker) oldestChange(class *fsm.NameClass, link *fsm.Link, node *fsm.Node) uint64 {
	oldest := c.view.Index()
	if newer := class.Newer(node.Acked); len(newer) > 0 {
		// A node that has had no route of the class so far is not late for names that are older than its way.
		oldest = max(newer[0].Revision, c.view.TreesRevision(), link.RevisionAt(node.ID))
	}
	if floor := c.view.RouteRevision(link, node.ID, class.Records[0]); floor > node.Acked {
		oldest = min(oldest, floor)
	}
	return oldest
}

// pendingNames returns the names of a class that the node has not confirmed for a
// link. Refused ones are among them, or not.
func (c *checker) pendingNames(class *fsm.NameClass, link *fsm.Link, node *fsm.Node) []*fsm.NameRecord {
	floor := c.view.RouteRevision(link, node.ID, class.Records[0]) // the oldest route
	if link.Status != fsm.LinkApplied || floor > node.Acked {
		return class.Records
	}
	return class.Newer(node.Acked)
}

// firstPending describes the first route that is not refused, empty if all are.
func (c *checker) firstPending(names []*fsm.NameRecord, link *fsm.Link, node *fsm.Node) string {
	for _, record := range names {
		if status, reason := c.routeStatus(link, node, record); status == fsm.RoutePending {
			return fmt.Sprintf("%v over link %s: %s", record.Name, link.ID, reason)
		}
	}
	return ""
}

// countFailures moves a node's refused routes to where they belong.
func (c *checker) countFailures(counts *Counts, all backlogs, node *fsm.Node) {
	for _, failure := range node.Failures {
		link, record := c.failedRoute(node, failure)
		if record == nil || c.endsAtSpare(link) {
			continue
		}
		b := all.of(node.ID)
		b.failed++
		b.firstFailed = cmp.Or(b.firstFailed, fmt.Sprintf("%v over link %s: %s", failure.Name, failure.LinkID, failure.Error))
		if link.Status == fsm.LinkApplied && c.view.RouteRevision(link, node.ID, record) <= node.Acked {
			counts.AppliedRoutes--
		} else {
			b.pending--
		}
	}
}

// failedRoute returns the link and the name of a refused route, or nil if the node should no longer
// hold it in the revision that it refused.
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

// routeStatus returns the status of a route at the node that should hold it, and what is in its way.
func (c *checker) routeStatus(link *fsm.Link, node *fsm.Node, record *fsm.NameRecord) (fsm.RouteStatus, string) {
	if status, reason := c.view.StatusOfRoute(link, node, record); status != fsm.RoutePending {
		return status, reason
	}
	if link.Status != fsm.LinkApplied {
		return fsm.RoutePending, "the link is not up"
	}
	if absence := c.absence(node); absence != nil {
		return fsm.RoutePending, absence.Cause
	}
	if wait := waitText(node.Wait); wait != "" {
		return fsm.RoutePending, "routes of the node wait " + wait
	}
	revision := c.view.RouteRevision(link, node.ID, record)
	return fsm.RoutePending, fmt.Sprintf("the node has confirmed index %d, the route is of index %d", node.Acked, revision)
}

// waitText says what the routes of a node wait for; empty if the leader has named nothing.
func waitText(wait fsm.RouteWait) string {
	node, link := shown(wait.NodeID), shown(wait.LinkID)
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
