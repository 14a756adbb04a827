package fsm

import (
	"cmp"
	"iter"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm/topology"
)

// TemplateSource is the NodeID of a template route, the row with which listings show an announcement itself.
const TemplateSource = "*"

// RouteStatus is the status of a route in listings.
type RouteStatus uint32

const (
	// RoutePending means that the node has not confirmed the route yet.
	RoutePending RouteStatus = iota + 1
	// RouteApplied means that the node has confirmed the route.
	RouteApplied
	// RouteFailed means that the route was refused. Route.Message has the reason.
	RouteFailed
	// RouteDeleted means that the name was withdrawn, and its tombstone is still listed.
	RouteDeleted
)

// Route is a computed route: a node forwards a name over a link (protocol N1). A template route stands
// for the announcement itself: it has no link, and TemplateSource as its node.
type Route struct {
	NodeID    string
	LinkID    string
	Name      Name
	Announcer Announcer
	Status    RouteStatus
	Message   string
	UpdatedAt time.Time
}

// RouteFilter selects routes by exact node ids; an empty field selects all.
type RouteFilter struct {
	Source string
	Dest   string
}

// Forwards reports whether the node at the group's end of a link should forward
// a name over it, whatever the state of the link.
func (v *View) Forwards(link *Link, group string, record *NameRecord) bool {
	_, ok := v.Paths(v.ClassOf(record)).Hop(group, link.PeerGroup(group))
	return ok
}

// ForwardsIfUsable reports whether the node at the group's end of a link would forward a name over it
// if all links worked, so that no path took a detour around a pair of groups.
func (v *View) ForwardsIfUsable(link *Link, group string, record *NameRecord) bool {
	_, ok := v.ClassOf(record).forest(v.graph.Configured()).Hop(group, link.PeerGroup(group))
	return ok
}

// Forest returns the paths of the names that the given groups announce; the oldest announcer comes
// first in groups. It ignores the rules for names and a service's other instances. Paths returns the
// paths that nodes really get.
func (v *View) Forest(groups []string) *topology.Forest { return v.graph.Forest(groups) }

// ForwardingLinks finds the links over which one node forwards each name. It is valid for the view that
// made it, and is not safe for concurrent use.
type ForwardingLinks struct {
	view  *View
	group string
	links map[string]*Link // by peer group; never iterated
	// linksByClass caches the links for each class of names.
	linksByClass map[Class][]*Link
}

// ForwardingLinks returns the links over which a node has routes: those with two known ends
// (protocol L5), whatever their status.
func (v *View) ForwardingLinks(nodeID string) ForwardingLinks {
	forwarding := ForwardingLinks{view: v, links: map[string]*Link{}}
	node, ok := v.Node(nodeID)
	if !ok || node.Group == "" {
		return forwarding
	}
	forwarding.group, forwarding.linksByClass = node.Group, map[Class][]*Link{}
	for link := range v.LinksOf(nodeID) {
		if link.Live() && link.DestNode != "" && link.End(node.Group) == nodeID {
			forwarding.links[link.PeerGroup(node.Group)] = link
		}
	}
	return forwarding
}

// Empty reports whether the node has no link with routes.
func (f ForwardingLinks) Empty() bool { return len(f.links) == 0 }

// Links returns the links over which the node should forward a name, sorted by peer group. The caller
// must not change the slice. It is not an iterator, which would cost two allocations for each route of
// a fleet.
func (f ForwardingLinks) Links(record *NameRecord) []*Link {
	if f.Empty() {
		return nil
	}
	class := f.view.ClassOf(record)
	links, ok := f.linksByClass[class]
	if !ok {
		links = f.linksTo(class)
		f.linksByClass[class] = links
	}
	return links
}

func (f ForwardingLinks) linksTo(class Class) (links []*Link) {
	for _, hop := range f.view.Paths(class).Hops(f.group) {
		if link, ok := f.links[hop.Peer]; ok {
			links = append(links, link)
		}
	}
	return links
}

// Forwarders yields the id of each node that forwards names along the paths in f, with the link that it
// uses, in the order of the nodes' groups.
func (v *View) Forwarders(f *topology.Forest) iter.Seq2[string, *Link] {
	return func(yield func(string, *Link) bool) {
		for group := range v.Groups() {
			for _, hop := range f.Hops(group.Name) {
				link, ok := v.LinkBetween(group.Name, hop.Peer)
				if ok && link.DestNode != "" && !yield(link.End(group.Name), link) {
					return
				}
			}
		}
	}
}

// NodeRoutes yields the names that a node should forward, in order, each with its link. It visits every
// name of the fleet.
func (v *View) NodeRoutes(nodeID string) iter.Seq2[*Link, *NameRecord] {
	return func(yield func(*Link, *NameRecord) bool) {
		forwarding := v.ForwardingLinks(nodeID)
		if forwarding.Empty() {
			return
		}
		for record := range v.Names() {
			for _, link := range forwarding.Links(record) {
				if !yield(link, record) {
					return
				}
			}
		}
	}
}

// RouteRevision returns the log index at which a route at a node may last have changed: the latest
// change of its name, of the paths between groups, or of its link at that node (protocol L1).
func (v *View) RouteRevision(link *Link, nodeID string, record *NameRecord) uint64 {
	return max(v.NameRevision(record), v.meta.TreesRevision, link.RevisionAt(nodeID))
}

// Routes yields the routes as listings show them: first the template routes, then the routes of each
// node in order, with one row for each announcer that the route leads to.
func (v *View) Routes(filter RouteFilter) iter.Seq[Route] {
	return func(yield func(Route) bool) {
		if (filter.Source == "" || filter.Source == TemplateSource) && !v.yieldTemplateRoutes(filter.Dest, yield) {
			return
		}
		for node := range v.Nodes() {
			if (filter.Source == "" || filter.Source == node.ID) && !v.yieldNodeRoutes(node, filter.Dest, yield) {
				return
			}
		}
	}
}

func (v *View) yieldTemplateRoutes(dest string, yield func(Route) bool) bool {
	row := func(name Name, announcer Announcer, status RouteStatus, at time.Time) bool {
		if dest != "" && dest != announcer.NodeID {
			return true
		}
		route := Route{NodeID: TemplateSource, Name: name, Announcer: announcer, Status: status, UpdatedAt: at}
		if refusal, refused := v.RefusalOf(name, announcer); refused && status == RouteApplied {
			if route.Message = "the announcement " + refusal.Reason(); refusal.Enforced {
				route.Status = RouteFailed
			}
		}
		return yield(route)
	}
	for record := range v.namesAnnouncedBy(dest) {
		for _, announcer := range record.Announcers {
			if !row(record.Name, announcer, RouteApplied, record.UpdatedAt) {
				return false
			}
		}
	}
	for tombstone := range v.Tombstones() {
		if !row(tombstone.Name, tombstone.Announcer, RouteDeleted, tombstone.RemovedAt) {
			return false
		}
	}
	return true
}

// namesAnnouncedBy yields the names that the node dest announces, or all names if dest is empty.
func (v *View) namesAnnouncedBy(dest string) iter.Seq[*NameRecord] {
	if dest == "" {
		return v.Names()
	}
	return func(yield func(*NameRecord) bool) {
		for name := range v.NamesOf(dest) {
			if record, ok := v.NameRecord(name); ok && !yield(record) {
				return
			}
		}
	}
}

// linksForRouteListing returns the links of a node over which listings show routes. For each other
// group that is the current link, if its accepting node is known. If there is no current link, it is
// the link that was deleted last.
func (v *View) linksForRouteListing(node *Node) []*Link {
	var links []*Link
	for link := range v.LinksOf(node.ID) {
		if link.End(node.Group) != node.ID || link.DestNode == "" {
			continue
		}
		if !link.Live() {
			former, ok := v.deletedLinkBetween(link.SourceGroup, link.DestGroup)
			if _, replaced := v.LinkBetween(link.SourceGroup, link.DestGroup); replaced || !ok || former.ID != link.ID {
				continue
			}
		}
		links = append(links, link)
	}
	return links
}

func (v *View) yieldNodeRoutes(node *Node, dest string, yield func(Route) bool) bool {
	links := v.linksForRouteListing(node)
	if len(links) == 0 || node.Group == "" {
		return true
	}
	for record := range v.namesAnnouncedBy(dest) {
		f := v.Paths(v.ClassOf(record))
		for _, link := range links {
			step, ok := f.Hop(node.Group, link.PeerGroup(node.Group))
			if !ok || !link.Live() {
				continue
			}
			status, message := v.StatusOfRoute(link, node, record)
			for _, announcer := range record.Announcers {
				if (dest != "" && announcer.NodeID != dest) || !slices.Contains(step.Groups, announcer.Group) {
					continue
				}
				row := Route{
					NodeID: node.ID, LinkID: link.ID, Name: record.Name, Announcer: announcer,
					Status: status, Message: message, UpdatedAt: laterTime(record.UpdatedAt, link.UpdatedAt),
				}
				if !yield(row) {
					return false
				}
			}
		}
	}
	return v.yieldDeletedRoutes(node, links, dest, yield)
}

// yieldDeletedRoutes yields a node's former routes to names that have been withdrawn, with the status
// RouteDeleted.
func (v *View) yieldDeletedRoutes(node *Node, links []*Link, dest string, yield func(Route) bool) bool {
	for tombstone := range v.Tombstones() {
		if dest != "" && tombstone.Announcer.NodeID != dest {
			continue
		}
		f := v.pathsBeforeWithdrawal(tombstone)
		for _, link := range links {
			step, ok := f.Hop(node.Group, link.PeerGroup(node.Group))
			if !ok || !slices.Contains(step.Groups, tombstone.Announcer.Group) {
				continue
			}
			row := Route{
				NodeID: node.ID, LinkID: link.ID, Name: tombstone.Name, Announcer: tombstone.Announcer,
				Status: RouteDeleted, UpdatedAt: tombstone.RemovedAt,
			}
			if !yield(row) {
				return false
			}
		}
	}
	return true
}

// RemovalConfirmed reports whether every node that forwarded a withdrawn name has confirmed that it no
// longer does. A node that has lost its link or its session counts as confirmed (protocol N9).
func (v *View) RemovalConfirmed(tombstone *Tombstone) bool {
	return len(v.AwaitedBy(tombstone)) == 0
}

// AwaitedBy returns the nodes that have yet to confirm that they have deleted their routes to a
// withdrawn name, the node that is furthest behind first. The caller must not change the slice.
func (v *View) AwaitedBy(tombstone *Tombstone) []*Node {
	nodes := v.connectedForwarders(v.pathsBeforeWithdrawal(tombstone))
	return nodes[:sort.Search(len(nodes), func(i int) bool { return nodes[i].Acked >= tombstone.Revision })]
}

// connectedForwarders returns the connected nodes that forward along paths, sorted by the index that
// they have confirmed. The view caches the result, since a busy fleet has thousands of tombstones with
// the same paths.
func (v *View) connectedForwarders(paths *topology.Forest) []*Node {
	if known, ok := v.forwardersCache.Load(paths); ok {
		return known.([]*Node)
	}
	var nodes []*Node
	for id := range v.Forwarders(paths) {
		if node, ok := v.Node(id); ok && node.Connected() {
			nodes = append(nodes, node)
		}
	}
	slices.SortFunc(nodes, func(a, b *Node) int { return cmp.Or(cmp.Compare(a.Acked, b.Acked), strings.Compare(a.ID, b.ID)) })
	nodes = slices.Compact(nodes)
	v.forwardersCache.Store(paths, nodes)
	return nodes
}

// pathsBeforeWithdrawal returns the paths that a name had before the withdrawal that the tombstone records. It
// ignores the service's other instances, since it is not known where they were then.
func (v *View) pathsBeforeWithdrawal(tombstone *Tombstone) *topology.Forest {
	return v.ClassAlone(tombstone.Name, v.groupsBeforeWithdrawal(tombstone)).forest(v.graphWithDeparted())
}

// groupsBeforeWithdrawal returns the groups that announced a name just before the withdrawal that the tombstone records.
func (v *View) groupsBeforeWithdrawal(tombstone *Tombstone) []string {
	var announcers []Announcer
	if record, ok := v.NameRecord(tombstone.Name); ok {
		announcers = append(announcers, record.Announcers...)
	}
	for other := range v.tombstonesOf(tombstone.Name) {
		if other.Revision >= tombstone.Revision {
			announcers = append(announcers, other.Announcer)
		}
	}
	slices.SortFunc(announcers, func(a, b Announcer) int {
		return cmp.Or(a.First.Compare(b.First), strings.Compare(a.NodeID, b.NodeID))
	})
	return announcingGroups(announcers)
}

// graphWithDeparted returns the topology's graph including the groups that have departed but still
// appear in listings, so that routes to them can be shown as deleted.
func (v *View) graphWithDeparted() *topology.Graph {
	v.graphWithDepartedOnce.Do(func() {
		groups := v.groupNames()
		same := len(groups) == len(v.presentGroups())
		for tombstone := range v.Tombstones() {
			at, known := slices.BinarySearch(groups, tombstone.Announcer.Group)
			if !known && tombstone.Announcer.Group != "" {
				groups = slices.Insert(groups, at, tombstone.Announcer.Group)
				same = false
			}
		}
		if v.graphWithDepartedCache = v.graph; !same {
			v.graphWithDepartedCache = v.buildGraph(groups)
		}
	})
	return v.graphWithDepartedCache
}

// StatusOfRoute returns the status of a name's route over a link at a node, and a message that explains
// a failed or pending status.
func (v *View) StatusOfRoute(link *Link, node *Node, record *NameRecord) (RouteStatus, string) {
	revision := v.RouteRevision(link, node.ID, record)
	for _, failure := range node.Failures {
		if failure.LinkID == link.ID && failure.Name == record.Name && failure.Revision >= revision {
			return RouteFailed, failure.Error
		}
	}
	if link.Status == LinkApplied && revision <= node.Acked {
		return RouteApplied, ""
	}
	return RoutePending, link.StatusMessage
}

func laterTime(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
