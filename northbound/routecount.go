package northbound

import (
	"fmt"

	"github.com/slim-cp/slim-cp/fsm"
)

// routeCounts are the routes of a fleet by their status.
type routeCounts struct {
	total, applied uint64
	nodes          map[string]*nodeRoutes // those with routes that are not applied; looked up only
}

type nodeRoutes struct {
	pending, failed uint64
	// The first of each, in words.
	firstPending, firstFailed string
	// toLiveGroup says that some pending route leads to a group with a connected node.
	toLiveGroup bool
}

func (c *routeCounts) node(id string) *nodeRoutes {
	if c.nodes[id] == nil {
		c.nodes[id] = &nodeRoutes{}
	}
	return c.nodes[id]
}

// countRoutes counts a million routes of ten thousand names without looking at
// each: of a class of names those are not applied that are newer than what their
// node confirmed, or all.
func (e *explainer) countRoutes() *routeCounts {
	counts := &routeCounts{nodes: map[string]*nodeRoutes{}}
	for _, class := range e.view.NameClasses() {
		for id, link := range e.view.Forwarders(e.view.Paths(class.Class)) {
			node, ok := e.view.Node(id)
			if !ok {
				continue
			}
			pending := e.pendingNames(class, link, node)
			counts.total += uint64(len(class.Records))
			counts.applied += uint64(len(class.Records) - len(pending))
			if len(pending) == 0 {
				continue
			}
			count := counts.node(id)
			if count.firstPending == "" {
				count.firstPending = e.firstPending(pending, link, node)
			}
			count.pending += uint64(len(pending))
			peer, known := e.view.Group(link.PeerGroup(node.Group))
			count.toLiveGroup = count.toLiveGroup || known && peer.Connected > 0
		}
	}
	e.countFailures(counts)
	return counts
}

// pendingNames returns the names of a class that the node has not confirmed for a
// link. Refused ones are among them, or not.
func (e *explainer) pendingNames(class *fsm.NameClass, link *fsm.Link, node *fsm.Node) []*fsm.NameRecord {
	floor := e.view.RouteRevision(link, node.ID, class.Records[0]) // the oldest route
	if link.Status != fsm.LinkApplied || floor > node.Acked {
		return class.Records
	}
	return class.Newer(node.Acked)
}

// firstPending describes the first route that is not refused, empty if all are.
func (e *explainer) firstPending(names []*fsm.NameRecord, link *fsm.Link, node *fsm.Node) string {
	for _, record := range names {
		if status, reason := e.routeStatus(link, node, record); status == fsm.RoutePending {
			return fmt.Sprintf("%v over link %s: %s", record.Name, link.ID, reason)
		}
	}
	return ""
}

// countFailures moves refused routes to where they belong.
func (e *explainer) countFailures(counts *routeCounts) {
	for node := range e.view.Nodes() {
		for _, failure := range node.Failures {
			link, record := e.failedRoute(node, failure)
			if record == nil {
				continue
			}
			count := counts.node(node.ID)
			if count.failed++; count.failed == 1 {
				count.firstFailed = fmt.Sprintf("%v over link %s: %s", failure.Name, failure.LinkID, failure.Error)
			}
			if link.Status == fsm.LinkApplied && e.view.RouteRevision(link, node.ID, record) <= node.Acked {
				counts.applied--
			} else {
				count.pending--
			}
		}
	}
}

// failedRoute returns the link and the name of a refused route that the node
// should still hold in the revision that it refused; no name if it should not.
func (e *explainer) failedRoute(node *fsm.Node, failure fsm.RouteFailure) (*fsm.Link, *fsm.NameRecord) {
	link, linked := e.view.Link(failure.LinkID)
	record, announced := e.view.NameRecord(failure.Name)
	if !linked || !announced || !link.Live() || link.DestNode == "" || link.End(node.Group) != node.ID ||
		!e.view.Forwards(link, node.Group, record) ||
		failure.Revision < e.view.RouteRevision(link, node.ID, record) {
		return nil, nil
	}
	return link, record
}
