package dataplane

import (
	"slices"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Abandon is Withdraw for an application whose connection ends before it has unsubscribed. If the
// node still reaches the name over a link or a peer, it tells its peers nothing, and they keep their
// routes to it.
func (n *Node) Abandon(name *dataplanepb.Name) bool { return n.endApp(name, true) }

// MissAcks makes a node, given by full id, miss its peers' answers for so many names of the next link
// that it loses, as a busy node does. It waits 5 s for each before it withdraws the next name.
func (w *Network) MissAcks(fullID string, names int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if d := w.datapaths[fullID]; d != nil {
		d.missedAcks = names
	}
}

// withdrawSlowly takes the names of a lost link from the peers, except those that the node reaches
// again by their turn. Then it calls done, unless its process has ended. mu is held.
func (d *memoryDatapath) withdrawSlowly(names []*dataplanepb.Name, missed int, done func()) {
	observer := d.observer
	for i, name := range names {
		for _, p := range d.peers {
			if key := keyOf(name); !p.other.deaf && len(d.peersFor(key)) == 0 && d.table.find(key) == nil {
				p.other.kept.remove(key)
			}
		}
		if missed > 0 {
			time.AfterFunc(peerAckTimeout, func() {
				d.network.mu.Lock()
				defer d.network.mu.Unlock()
				if d.observer == observer {
					d.withdrawSlowly(names[i+1:], missed-1, done)
				}
			})
			return
		}
	}
	done()
}

// Lateness says how late the withdrawals of a lost link are.
type Lateness struct {
	// EachName is the round trip to the node's peers. It tells them of one name after the other, and only
	// then forgets and withdraws the names. It waits as long after each route of an increment.
	EachName time.Duration
	// EachReport is what the node takes to forget and withdraw one name. A real node searches all its routes
	// for that, and carries out commands meanwhile.
	EachReport time.Duration
	// OnTheWay is how long the withdrawals then take to the leader, while the node's answers pass them.
	OnTheWay time.Duration
}

// WithdrawLate holds for each connection that the node loses from now on.
func (n *Node) WithdrawLate(lateness Lateness) { n.lateness.Store(&lateness) }

// RoutesRemovedByDials counts the routes over other links that the node has deleted because a full state with a
// new link did not name them.
func (n *Node) RoutesRemovedByDials() int { return int(n.removedByDials.Load()) }

// countRemovedByDial takes the connection of each route that a full state has removed. A node may still hold
// a silent connection of the link that it is to dial. The routes over that carry nothing, and do not count.
func (c *controller) countRemovedByDial(command *controllerpb.ConfigurationCommand, connections []uint64) {
	dials := false
	for _, link := range command.GetConnectionsToCreate() {
		if link.GetConfigData() == "{}" {
			continue
		}
		dials = true
		if held, ok := c.datapath.Lookup(link.GetLinkId()); ok {
			connections = slices.DeleteFunc(connections, func(id uint64) bool { return id == held.ID })
		}
	}
	if dials {
		c.node.removedByDials.Add(int64(len(connections)))
	}
}

func (c *controller) withdrawLate(names []*dataplanepb.Name, late Lateness) {
	toldPeers := time.Duration(len(names)) * late.EachName
	if late.EachReport == 0 {
		c.forgetAfter(toldPeers, names, late.OnTheWay)
		return
	}
	for i := range names {
		c.forgetAfter(toldPeers+time.Duration(i)*late.EachReport, names[i:i+1], late.OnTheWay)
	}
}

func (c *controller) forgetAfter(delay time.Duration, names []*dataplanepb.Name, onTheWay time.Duration) {
	time.AfterFunc(delay, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, name := range names {
			c.forgetName(name)
		}
		time.AfterFunc(onTheWay, func() {
			for _, name := range names {
				c.notify(&controllerpb.ConfigurationCommand{RoutesToDelete: []*controllerpb.Route{{Name: name}}})
			}
		})
	})
}
