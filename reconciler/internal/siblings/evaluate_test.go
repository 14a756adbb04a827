package siblings

import (
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

func instance(service string, id byte) fsm.Name {
	name := fsm.Name{C0: "org", C1: "ns", C2: service}
	name.ID[0] = id
	return name
}

// route is an entry of a list. A way is "app", "link" or the own id of a peer, and "2old" is
// an earlier connection to 2.
func route(name fsm.Name, ways ...string) *controllerpb.RouteEntry {
	entry := &controllerpb.RouteEntry{Name: push.Route(name, "").GetName()}
	for _, way := range ways {
		over := &controllerpb.ConnectionEntry{
			Id: uint64(len(way))<<8 | uint64(way[0]), ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_PEER, PeerNodeId: new(way[:1]),
		}
		switch way {
		case "app":
			over = &controllerpb.ConnectionEntry{ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_EDGE}
		case "link":
			over = &controllerpb.ConnectionEntry{ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE}
		}
		entry.Connections = append(entry.Connections, over)
	}
	return entry
}

// The node a/1 is judged. a/2 offers x1 and a/3 nothing, and the list of a/4 is not known.
func TestWhichRoutesToSiblingsAreFaults(t *testing.T) {
	x1, x2, y := instance("x", 1), instance("x", 2), instance("y", 1)
	channel := instance("x", 0)
	channel.ID = fsm.NoInstance
	type list = []*controllerpb.RouteEntry
	for name, c := range map[string]struct {
		list           list
		missing, stale int
	}{
		"all is well":                       {list{route(x1, "2")}, 0, 0},
		"no route to the sibling":           {list{}, 1, 0},
		"a second route of the name":        {list{route(x1, "2", "3")}, 0, 1},
		"beside a link, which is preferred": {list{route(x1, "link", "2", "3")}, 0, 0},
		"beside an application":             {list{route(x1, "app", "2", "3")}, 0, 1},
		"another instance of the service":   {list{route(x1, "2"), route(x2, "3")}, 0, 1},
		"an ended instance beside the new":  {list{route(x1, "2"), route(x2, "2")}, 0, 0},
		"the same over an old connection":   {list{route(x1, "2"), route(x2, "2old")}, 0, 1},
		"a channel":                         {list{route(x1, "2"), route(channel, "3")}, 0, 0},
		"a service that nobody offers":      {list{route(x1, "2"), route(y, "3")}, 0, 0},
		"an instance of a forgotten peer":   {list{route(x1, "2"), route(x2, "4")}, 0, 1},
	} {
		offers := newGroupOffers("a")
		offers.add("a/2", list{route(x1, "app")})
		offers.add("a/3", nil)
		f := offers.findFaults(fsm.New().View(), func(fsm.Name) bool { return true }, "a/1", c.list)
		if len(f.missing) != c.missing || len(f.stale) != c.stale {
			t.Errorf("%s: missing %v, stale %v", name, f.missing, f.stale)
		}
	}
}

// A member of a channel announces both ids over its one connection, and two agents have a connection each.
func TestDeadRoutesOfAChannelCountBesideTwoAgents(t *testing.T) {
	served := func(id byte, connection uint64) *controllerpb.RouteEntry {
		entry := route(instance("room", id), "app")
		entry.Connections[0].Id = connection
		return entry
	}
	for name, test := range map[string]struct {
		own   []*controllerpb.RouteEntry
		stale int
	}{
		"a member":             {[]*controllerpb.RouteEntry{served(3, 7), served(4, 7)}, 0},
		"members of two":       {[]*controllerpb.RouteEntry{served(3, 7), served(5, 8), served(4, 7), served(6, 8)}, 0},
		"two agents":           {[]*controllerpb.RouteEntry{served(3, 7), served(4, 8)}, 2},
		"a member beside them": {[]*controllerpb.RouteEntry{served(3, 7), served(4, 8), served(5, 9), served(6, 9)}, 2},
	} {
		for _, onOneNode := range []bool{true, false} {
			offers := newGroupOffers("a")
			offers.wasChannelOnOneNode = func(fsm.Name) bool { return onOneNode }
			offers.isChannel = func(fsm.Name) bool { return !onOneNode }
			offers.add("a/1", test.own)
			offers.add("a/2", nil)
			list := append(test.own, route(instance("room", 1), "2"), route(instance("room", 2), "2"))
			if f := offers.findFaults(fsm.New().View(), func(fsm.Name) bool { return true }, "a/1", list); len(f.stale) != test.stale {
				t.Errorf("%s, channel on one node %t: the stale routes are %v, want %d", name, onOneNode, f.stale, test.stale)
			}
		}
	}
}
