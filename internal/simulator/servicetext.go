package simulator

import (
	"slices"

	"google.golang.org/protobuf/proto"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// A node forwards by a name's hashes, but stores one text for each service: that of the service's first
// subscription, for as long as it reaches any instance. Whenever it reads a name from its table, it
// computes the hashes from that text (protocol E19).
//
// Take a first route with the hashes of "org/ns/agent" and the text "org/ns/agent (pinned)". Messages to
// the agent follow it. But the node lists, withdraws and tells a new peer the hashes of "org/ns/agent
// (pinned)", for every instance of the agent. That peer has no route to the agent.

// withServiceText returns a name with the text that the node has for its service, if it has one. mu is held.
func (d *memoryDatapath) withServiceText(name *dataplanepb.Name) *dataplanepb.Name {
	known := d.anyInstance(keyOf(name).service)
	if known == nil || known == name || proto.Equal(known.GetStrName(), name.GetStrName()) {
		return name
	}
	return &dataplanepb.Name{Name: name.GetName(), StrName: known.GetStrName()}
}

// anyInstance returns one name of a service that the node reaches, or nil. mu is held.
func (d *memoryDatapath) anyInstance(service serviceHashes) *dataplanepb.Name {
	if own := d.table[service]; len(own) > 0 {
		return own[0].name
	}
	shared := d.peerNames.table[service]
	for _, p := range d.peerConns {
		if routes := p.peerRoutes[service]; len(routes) > 0 {
			return routes[0].name
		}
		if at := slices.IndexFunc(shared, p.hasLearned); at >= 0 {
			return shared[at].name
		}
	}
	return nil
}

// asListed returns a name as a node reads it from its table: with the hashes of its text.
func asListed(name *dataplanepb.Name) *dataplanepb.Name {
	text, key := name.GetStrName(), keyOf(name)
	first, second, third := text.GetStrComponent_0(), text.GetStrComponent_1(), text.GetStrComponent_2()
	if key.service == (serviceHashes{hashComponent(first), hashComponent(second), hashComponent(third)}) {
		return name
	}
	return NewName(first, second, third, key.idHigh, key.idLow)
}
