package siblings

import (
	"bytes"
	"maps"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// groupOffers has the names that each node of a group offers to its peers: those of its applications,
// and those that it routes over links.
type groupOffers struct {
	group               string
	listedNodes         map[string]bool       // the nodes whose route list has been read
	offeringNodesByName map[fsm.Name][]string // the nodes through which peers can reach a name
	hostedNames         map[fsm.Name]bool     // the names of the group's own applications
	// hasNonChannelInstance has the services of which an application of the group announces an odd
	// number of instance ids. That application is not just a member of a channel, which announces two.
	hasNonChannelInstance map[fsm.Name]bool
	// isChannel, if it is set, reports whether a name is a channel's. It is not needed for names with a
	// reserved instance id.
	isChannel func(fsm.Name) bool
	// wasChannelOnOneNode, if it is set, reports whether an id belongs to a channel that has had all
	// its members at one node.
	wasChannelOnOneNode func(fsm.Name) bool
}

func newGroupOffers(group string) *groupOffers {
	return &groupOffers{
		group: group, listedNodes: map[string]bool{}, offeringNodesByName: map[fsm.Name][]string{},
		hostedNames: map[fsm.Name]bool{}, hasNonChannelInstance: map[fsm.Name]bool{},
	}
}

func (o *groupOffers) add(nodeID string, entries []*controllerpb.RouteEntry) {
	o.listedNodes[nodeID] = true
	ids := map[serviceHop]int{} // The number of ids, by service and by the connection of an application.
	for _, entry := range entries {
		name, err := fsm.ParseName(entry.GetName())
		if err != nil {
			continue
		}
		o.offeringNodesByName[name] = append(o.offeringNodesByName[name], nodeID)
		for _, over := range entry.GetConnections() {
			if isApplication(over) {
				o.hostedNames[name] = true
				ids[serviceHop{serviceOf(name), over.GetId()}]++
			}
		}
	}
	for application, count := range ids {
		if count%2 == 1 {
			o.hasNonChannelInstance[application.service] = true
		}
	}
}

func isApplication(connection *controllerpb.ConnectionEntry) bool {
	kind := connection.GetConnectionType()
	return kind == controllerpb.ConnectionType_CONNECTION_TYPE_LOCAL || kind == controllerpb.ConnectionType_CONNECTION_TYPE_EDGE
}

func serviceOf(name fsm.Name) fsm.Name {
	name.ID = fsm.NoInstance
	return name
}

// findFaults compares a node's full route list with the names that its siblings offer, and returns its
// missing and stale routes to them. It skips the names for which isUnchanged is false.
func (o *groupOffers) findFaults(view *fsm.View, isUnchanged func(fsm.Name) bool, nodeID string, entries []*controllerpb.RouteEntry) *nodeFaults {
	routedTo := map[fsm.Name][]string{}
	preferred := map[fsm.Name]bool{} // names for which the node has a route that it prefers to any peer
	served := o.workingHops(entries)
	for _, entry := range entries {
		name, err := fsm.ParseName(entry.GetName())
		for _, over := range entry.GetConnections() {
			switch {
			case isPeer(over) && (err != nil || fsm.CheckNodeID(o.group, over.GetPeerNodeId()) != nil):
				return nil // the entry's name or peer id is malformed, so the list cannot be evaluated
			case isPeer(over) && len(o.offeringNodesByName[name]) == 0 && served[serviceHop{serviceOf(name), over.GetId()}]:
				// Ignore this route. Its instance has ended, but the peer has another instance of the
				// service, which takes the messages that open a session.
			case isPeer(over):
				routedTo[name] = append(routedTo[name], fsm.NodeID(o.group, over.GetPeerNodeId()))
			case over.GetConnectionType() != controllerpb.ConnectionType_CONNECTION_TYPE_EDGE:
				preferred[name] = true
			}
		}
	}
	f := &nodeFaults{missing: faultyRoutes{}, stale: faultyRoutes{}}
	exposed := map[fsm.Name]bool{} // services with an instance that a stale route can take messages from
	for name, siblings := range o.offeringNodesByName {
		if _, announced := view.NameRecord(name); !announced && !o.hostedNames[name] {
			continue // A gateway cannot delete its route of a name that has ended, and no message needs it.
		}
		exposed[serviceOf(name)] = exposed[serviceOf(name)] || !preferred[name]
		for _, sibling := range siblings {
			if sibling != nodeID && !slices.Contains(routedTo[name], sibling) && isUnchanged(name) {
				f.missing[name] = append(f.missing[name], sibling)
			}
		}
	}
	// Find the peers that are gone for good. A peer that the state does not know may instead belong to
	// another group, but not if the node routes a name to it that it cannot reach.
	forgotten := map[string]bool{}
	for name, siblings := range routedTo {
		for _, sibling := range siblings {
			if _, known := view.Node(sibling); !known && !o.listedNodes[sibling] && o.cannotOffer(view, sibling, name) {
				forgotten[sibling] = true
			}
		}
	}
	for name, siblings := range routedTo {
		// A stale route does harm only if it takes messages from a good route. That includes the route
		// of another instance of the service, since a session's first message names no instance. A link
		// of its own to that instance does not protect the node, since the message may have come over
		// that link. A channel's message takes every route, so a stale one costs it nothing.
		if record, ok := view.NameRecord(name); !exposed[serviceOf(name)] || o.isMulticast(name) || ok && len(record.Announcers) > 1 {
			continue
		}
		for _, sibling := range siblings {
			gone := o.listedNodes[sibling] && !slices.Contains(o.offeringNodesByName[name], sibling) || !o.listedNodes[sibling] && o.cannotOffer(view, sibling, name)
			if (gone || forgotten[sibling]) && isUnchanged(name) {
				f.stale[name] = append(f.stale[name], sibling)
			}
		}
	}
	return f
}

// serviceHop is a service, and the number of a connection over which a node sends the messages that
// open sessions with that service.
type serviceHop struct {
	service    fsm.Name
	connection uint64
}

// workingHops returns, from a node's route list, the pairs of service and connection that lead to a
// sibling with an instance of that service.
func (o *groupOffers) workingHops(entries []*controllerpb.RouteEntry) map[serviceHop]bool {
	served := map[serviceHop]bool{}
	for _, entry := range entries {
		name, err := fsm.ParseName(entry.GetName())
		for _, over := range entry.GetConnections() {
			if err == nil && isPeer(over) && slices.Contains(o.offeringNodesByName[name], fsm.NodeID(o.group, over.GetPeerNodeId())) {
				served[serviceHop{serviceOf(name), over.GetId()}] = true
			}
		}
	}
	return served
}

// cannotOffer reports whether a sibling whose route list is unknown certainly cannot reach a name. Such
// a sibling may be dead, or may only have lost its stream, and its peers' lists look the same in both
// cases. Even if it lives, it cannot reach an application at another node unless one of its links leads
// there. An instance that the state does not know is unreachable too, since no other group routes it.
// That last rule applies only if the sibling has departed, has a sidecar or is unknown, since the state
// may then lack its names for long.
func (o *groupOffers) cannotOffer(view *fsm.View, sibling string, name fsm.Name) bool {
	record, announced := view.NameRecord(name)
	node, known := view.Node(sibling)
	switch {
	case o.isMulticast(name), known && node.Connected():
		return false
	case !announced:
		return !known || node.State == fsm.NodeDeparted || node.HasSidecar()
	}
	for link := range view.LinksOf(sibling) {
		if link.Live() && view.Forwards(link, o.group, record) || !link.Live() && !link.Gone && known && node.State == fsm.NodePresent {
			return false
		}
	}
	return !slices.ContainsFunc(record.Announcers, func(a fsm.Announcer) bool {
		if known {
			return a.NodeID == sibling
		}
		node, ok := view.Node(a.NodeID) // compare ids without the group, since nodes of two groups can be peers too
		return ok && fsm.NodeID(o.group, node.LocalID) == sibling
	})
}

// isMulticast reports whether every message to a name goes to all who announce it, so that a stale
// route takes none. That is so for the reserved instance ids, which many applications share. It is also
// so for a channel, unless an ordinary application of the group uses the channel's name.
func (o *groupOffers) isMulticast(name fsm.Name) bool {
	if bytes.HasPrefix(name.ID[:], fsm.NoInstance[1:]) {
		return true
	}
	if o.hasNonChannelInstance[serviceOf(name)] {
		return false
	}
	return o.isChannel != nil && o.isChannel(name) || o.wasChannelOnOneNode != nil && o.wasChannelOnOneNode(name)
}

// faultyRoutes has, by name, the siblings to which a node's route is missing, or to which it is stale.
type faultyRoutes map[fsm.Name][]string

// nodeFaults has the missing and the stale routes of one node to its siblings.
type nodeFaults struct{ missing, stale faultyRoutes }

// keepIfSeenBefore keeps the faults that an earlier reading showed too, if there was one. It returns nil
// if none is left.
func (f *nodeFaults) keepIfSeenBefore(earlier *nodeFaults) *nodeFaults {
	if f != nil && earlier != nil {
		f.missing.intersect(earlier.missing)
		f.stale.intersect(earlier.stale)
	}
	if f == nil || len(f.missing)+len(f.stale) == 0 {
		return nil
	}
	return f
}

func (r faultyRoutes) intersect(earlier faultyRoutes) {
	for name, siblings := range r {
		r[name] = slices.DeleteFunc(siblings, func(sibling string) bool { return !slices.Contains(earlier[name], sibling) })
		if len(r[name]) == 0 {
			delete(r, name)
		}
	}
}

// toRecord converts the faults to their bounded form in the state. It returns nil for nil.
func (f *nodeFaults) toRecord(index uint64) *fsm.SiblingFaults {
	if f == nil {
		return nil
	}
	return &fsm.SiblingFaults{Index: index, Missing: f.missing.toRecord(), Stale: f.stale.toRecord()}
}

func (r faultyRoutes) toRecord() fsm.FaultyRoutes {
	all := slices.Concat(slices.Collect(maps.Values(r))...)
	slices.Sort(all)
	names, siblings := slices.SortedFunc(maps.Keys(r), fsm.Name.Compare), slices.Compact(all)
	return fsm.FaultyRoutes{
		Count: uint64(len(names)), Names: names[:min(len(names), fsm.MaxFaultyRoutes)], Siblings: siblings[:min(len(siblings), fsm.MaxFaultyRoutes)],
	}
}
