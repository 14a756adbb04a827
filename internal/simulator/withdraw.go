package simulator

import (
	"slices"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Abandon ends one application with that name by closing its connection before it has unsubscribed, and
// reports whether there was one. If the node still reaches the name over a link or a peer, it sends its
// peers no withdrawal, and they keep their routes to it.
func (n *Node) Abandon(name *dataplanepb.Name) bool { return n.removeApp(name, true) }

// MissAcks simulates a busy node, given by full id. When it next loses a link and withdraws the link's
// names from its peers, it misses their acknowledgements for the given number of names. It waits 5 s
// for each before it withdraws the next name.
func (w *Network) MissAcks(fullID string, names int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if d := w.datapaths[fullID]; d != nil {
		d.peerAcksToMiss = names
	}
}

// withdrawSlowly withdraws the names of a lost link from the peers, one by one. The first names, as
// many as missed, get no acknowledgement, so it waits peerAckTimeout after each. It skips a name that
// the node reaches again by then. At the end it calls done, unless the node's process has ended. mu is
// held.
func (d *memoryDatapath) withdrawSlowly(names []*dataplanepb.Name, missed int, done func()) {
	observer := d.observer
	for i, name := range names {
		d.withdrawAfterConnLoss(name)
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

// Lateness sets the delays with which a node withdraws the names of a lost link.
type Lateness struct {
	// EachName is the round trip to the node's peers. The node withdraws one name after the other from
	// its peers, and only then forgets the names' routes and reports the withdrawals to the control
	// plane. It also waits this long after each route of a delta.
	EachName time.Duration
	// EachReport is the time that the node takes to forget the routes of one name and to report its
	// withdrawal. A real node searches all its routes for that, and carries out commands meanwhile.
	EachReport time.Duration
	// OnTheWay is how long a reported withdrawal takes to reach the leader. The node's responses to
	// commands overtake it.
	OnTheWay time.Duration
}

// WithdrawLate makes the node withdraw the names of each connection that it loses from now on with the
// given delays.
func (n *Node) WithdrawLate(lateness Lateness) { n.withdrawalDelays.Store(&lateness) }

// RoutesRemovedByDials returns how many routes the node has deleted because a full state that made it
// dial a link did not list them. Routes over that link itself do not count.
func (n *Node) RoutesRemovedByDials() int { return int(n.routesRemovedByDials.Load()) }

// countRoutesRemovedByDial counts the routes that a full state has removed, if that state makes the
// node dial a link. connections has the connection id of each removed route. The node may still have an
// old, silent connection of the link that it is to dial; routes over that connection carry nothing, and
// do not count.
func (c *controller) countRoutesRemovedByDial(command *controllerpb.ConfigurationCommand, connections []uint64) {
	dials := false
	for _, link := range command.GetConnectionsToCreate() {
		if link.GetConfigData() == "{}" {
			continue
		}
		dials = true
		if existing, ok := c.datapath.Lookup(link.GetLinkId()); ok {
			connections = slices.DeleteFunc(connections, func(id uint64) bool { return id == existing.ID })
		}
	}
	if dials {
		c.node.routesRemovedByDials.Add(int64(len(connections)))
	}
}

func (c *controller) withdrawLate(names []*dataplanepb.Name, late Lateness) {
	toldPeers := time.Duration(len(names)) * late.EachName
	if late.EachReport == 0 {
		c.untrackAndWithdrawAfter(toldPeers, names, late.OnTheWay)
		return
	}
	for i := range names {
		c.untrackAndWithdrawAfter(toldPeers+time.Duration(i)*late.EachReport, names[i:i+1], late.OnTheWay)
	}
}

func (c *controller) untrackAndWithdrawAfter(delay time.Duration, names []*dataplanepb.Name, onTheWay time.Duration) {
	time.AfterFunc(delay, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, name := range names {
			c.untrackName(name)
		}
		time.AfterFunc(onTheWay, func() {
			for _, name := range names {
				c.sendNotice(&controllerpb.ConfigurationCommand{RoutesToDelete: []*controllerpb.Route{{Name: name}}})
			}
		})
	})
}
