package simfleet

import (
	"context"
	"math/rand/v2"
	"sync"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/sidecar/ping"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// pingRouter delivers the messages of pings in memory, following the routing tables of the simulated nodes.
type pingRouter struct {
	network *simulator.Network
	ports   sync.Map // maps an address to its *port
}

// appAddress identifies an application by its node and its SLIM name.
type appAddress struct{ node, name string }

// pingPort implements ping.Port at a simulated node.
type pingPort struct {
	*pingRouter
	node  *simulator.Node
	ended <-chan struct{}
	inbox chan ping.Message
}

// opener returns the ping.Opener by which a sidecar opens a port at the given simulated node.
func (c *pingRouter) opener(id string) ping.Opener {
	return func(ctx context.Context) ping.Port {
		return &pingPort{pingRouter: c, node: c.network.Node(id), ended: ctx.Done(), inbox: make(chan ping.Message, 2*note.MaxPings)}
	}
}

// Serve implements ping.Port.
func (p *pingPort) Serve(name *dataplanepb.Name, handle func(ping.Message)) {
	at := appAddress{p.node.ID(), simulator.FormatName(name)}
	p.ports.Store(at, p)
	defer p.ports.Delete(at)
	p.node.Announce(name)
	defer p.node.Withdraw(name)
	for {
		select {
		case m := <-p.inbox:
			handle(m)
		case <-p.ended:
			return
		}
	}
}

// Send implements ping.Port. It delivers the message with the probability that the nodes' tables give:
// a node with one working and one broken route loses a share of the messages.
func (p *pingPort) Send(m ping.Message) {
	share, nodes := p.network.Serve(p.node.ID(), m.To)
	if rand.Float64() >= share {
		return
	}
	if to, ok := p.ports.Load(appAddress{nodes[0], simulator.FormatName(m.To)}); ok {
		select {
		case to.(*pingPort).inbox <- m:
		default: // Drop the message: waiting could deadlock two applications that answer each other.
		}
	}
}
