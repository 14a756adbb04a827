package siblings

import (
	"bytes"
	"maps"
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// offers is what the nodes of a group reach without a peer.
type offers struct {
	group  string
	read   map[string]bool       // the nodes whose offers are known
	by     map[fsm.Name][]string // the nodes that offer a name
	hosted map[fsm.Name]bool     // the names of the group's own applications
	// hasAgent has the services of which an application of the group announces an odd number of ids. A member
	// of a channel announces two over its connection.
	hasAgent map[fsm.Name]bool
	// knowsChannel, if it is set, reports the channels that have ordinary ids.
	knowsChannel func(fsm.Name) bool
	// wasChannelOnOneNode, if it is set, reports the ids of channels that have had all their members at one node.
	wasChannelOnOneNode func(fsm.Name) bool
}

func newOffers(group string) *offers {
	return &offers{
		group: group, read: map[string]bool{}, by: map[fsm.Name][]string{},
		hosted: map[fsm.Name]bool{}, hasAgent: map[fsm.Name]bool{},
	}
}

func (o *offers) add(nodeID string, entries []*controllerpb.RouteEntry) {
	o.read[nodeID] = true
	ids := map[way]int{} // The number of ids, by service and by the connection of an application.
	for _, entry := range entries {
		name, err := fsm.ParseName(entry.GetName())
		if err != nil {
			continue
		}
		o.by[name] = append(o.by[name], nodeID)
		for _, over := range entry.GetConnections() {
			if isApplication(over) {
				o.hosted[name] = true
				ids[way{serviceOf(name), over.GetId()}]++
			}
		}
	}
	for application, count := range ids {
		if count%2 == 1 {
			o.hasAgent[application.service] = true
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

// judge compares a node's whole list with the offers. It leaves out names that are not settled.
func (o *offers) judge(view *fsm.View, settled func(fsm.Name) bool, nodeID string, entries []*controllerpb.RouteEntry) *faults {
	heard := map[fsm.Name][]string{}
	preferred := map[fsm.Name]bool{} // names for which the node has a way that beats any peer
	served := o.servedWays(entries)
	for _, entry := range entries {
		name, err := fsm.ParseName(entry.GetName())
		for _, over := range entry.GetConnections() {
			switch {
			case isPeer(over) && (err != nil || fsm.CheckNodeID(o.group, over.GetPeerNodeId()) != nil):
				return nil // the list does not say which name leads to whom
			case isPeer(over) && len(o.by[name]) == 0 && served[way{serviceOf(name), over.GetId()}]:
				// The instance has ended, and its route leads first messages where a good one does too.
			case isPeer(over):
				heard[name] = append(heard[name], fsm.NodeID(o.group, over.GetPeerNodeId()))
			case over.GetConnectionType() != controllerpb.ConnectionType_CONNECTION_TYPE_EDGE:
				preferred[name] = true
			}
		}
	}
	f := &faults{missing: routes{}, stale: routes{}}
	exposed := map[fsm.Name]bool{} // services with an instance that a stale route can take messages from
	for name, siblings := range o.by {
		if _, announced := view.NameRecord(name); !announced && !o.hosted[name] {
			continue // A gateway cannot delete its route of a name that has ended, and no message needs it.
		}
		exposed[serviceOf(name)] = exposed[serviceOf(name)] || !preferred[name]
		for _, sibling := range siblings {
			if sibling != nodeID && !slices.Contains(heard[name], sibling) && settled(name) {
				f.missing[name] = append(f.missing[name], sibling)
			}
		}
	}
	// A peer that the state does not know may belong to another group, or may have been forgotten.
	// One name that it cannot offer shows that it is gone.
	forgotten := map[string]bool{}
	for name, siblings := range heard {
		for _, sibling := range siblings {
			if _, known := view.Node(sibling); !known && !o.read[sibling] && o.cannotOffer(view, sibling, name) {
				forgotten[sibling] = true
			}
		}
	}
	for name, siblings := range heard {
		// A stale route does harm only if it takes messages from a good one. The first message of a
		// session names no instance, so the route of any other instance takes those too. A link for that
		// other instance does not help, since the message may have come over it. A channel's
		// message takes every route, so a stale one costs it nothing.
		if record, ok := view.NameRecord(name); !exposed[serviceOf(name)] || o.takesEveryRoute(name) || ok && len(record.Announcers) > 1 {
			continue
		}
		for _, sibling := range siblings {
			gone := o.read[sibling] && !slices.Contains(o.by[name], sibling) || !o.read[sibling] && o.cannotOffer(view, sibling, name)
			if (gone || forgotten[sibling]) && settled(name) {
				f.stale[name] = append(f.stale[name], sibling)
			}
		}
	}
	return f
}

// way is a service, and the number of a connection over which a node sends its first messages.
type way struct {
	service    fsm.Name
	connection uint64
}

// servedWays returns the ways in a node's list that lead to a sibling which offers an instance.
func (o *offers) servedWays(entries []*controllerpb.RouteEntry) map[way]bool {
	served := map[way]bool{}
	for _, entry := range entries {
		name, err := fsm.ParseName(entry.GetName())
		for _, over := range entry.GetConnections() {
			if err == nil && isPeer(over) && slices.Contains(o.by[name], fsm.NodeID(o.group, over.GetPeerNodeId())) {
				served[way{serviceOf(name), over.GetId()}] = true
			}
		}
	}
	return served
}

// cannotOffer reports whether a sibling whose list is not known has no way to a name. Its peers
// list a dead node just as one that has only lost its stream, whose applications and incoming links
// go on. But it has no way to an application that is somewhere else, unless one of its links leads
// there. And no other group has routes to an instance that the state does not know. For a node that
// has departed, is held or was forgotten, that does not end soon.
func (o *offers) cannotOffer(view *fsm.View, sibling string, name fsm.Name) bool {
	record, announced := view.NameRecord(name)
	node, known := view.Node(sibling)
	switch {
	case o.takesEveryRoute(name), known && node.Connected():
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
		node, ok := view.Node(a.NodeID) // nodes of two groups can be peers too
		return ok && fsm.NodeID(o.group, node.LocalID) == sibling
	})
}

// takesEveryRoute reports whether a name's messages go to all who announce it. That holds for a known channel,
// and for the reserved ids, which many applications share. It holds for a channel on one node until an agent has its name.
func (o *offers) takesEveryRoute(name fsm.Name) bool {
	if bytes.HasPrefix(name.ID[:], fsm.NoInstance[1:]) || o.knowsChannel != nil && o.knowsChannel(name) {
		return true
	}
	return o.wasChannelOnOneNode != nil && !o.hasAgent[serviceOf(name)] && o.wasChannelOnOneNode(name)
}

// routes are the siblings, by name, to which a node's routes have the same fault.
type routes map[fsm.Name][]string

// faults are those of one node.
type faults struct{ missing, stale routes }

// confirm keeps the faults that an earlier reading showed too, if there was one. It returns nil
// if none is left.
func (f *faults) confirm(earlier *faults) *faults {
	if f != nil && earlier != nil {
		f.missing.keep(earlier.missing)
		f.stale.keep(earlier.stale)
	}
	if f == nil || len(f.missing)+len(f.stale) == 0 {
		return nil
	}
	return f
}

func (r routes) keep(earlier routes) {
	for name, siblings := range r {
		r[name] = slices.DeleteFunc(siblings, func(sibling string) bool { return !slices.Contains(earlier[name], sibling) })
		if len(r[name]) == 0 {
			delete(r, name)
		}
	}
}

// record returns the faults within the bounds of the state; nil for nil.
func (f *faults) record(index uint64) *fsm.SiblingFaults {
	if f == nil {
		return nil
	}
	return &fsm.SiblingFaults{Index: index, Missing: f.missing.record(), Stale: f.stale.record()}
}

func (r routes) record() fsm.FaultyRoutes {
	all := slices.Concat(slices.Collect(maps.Values(r))...)
	slices.Sort(all)
	names, siblings := slices.SortedFunc(maps.Keys(r), fsm.Name.Compare), slices.Compact(all)
	return fsm.FaultyRoutes{
		Count: uint64(len(names)), Names: names[:min(len(names), fsm.MaxFaultyRoutes)], Siblings: siblings[:min(len(siblings), fsm.MaxFaultyRoutes)],
	}
}
