package simfleet

import (
	"context"
	"math/rand/v2"
	"sync"

	"github.com/slim-cp/slim-cp/dataplane"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	"github.com/slim-cp/slim-cp/internal/sidecar/ping"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// carrier takes the messages of pings to where the nodes' tables lead them.
type carrier struct {
	network *dataplane.Network
	ports   sync.Map // It has the *port of each address.
}

// address is an application at a node.
type address struct{ node, name string }

// port implements ping.Port at a simulated node.
type port struct {
	*carrier
	node  *dataplane.Node
	ended <-chan struct{}
	inbox chan ping.Message
}

// opener returns how applications connect to a node.
func (c *carrier) opener(id string) ping.Opener {
	return func(ctx context.Context) ping.Port {
		return &port{carrier: c, node: c.network.Node(id), ended: ctx.Done(), inbox: make(chan ping.Message, 2*note.MaxPings)}
	}
}

// Serve implements ping.Port.
func (p *port) Serve(name *dataplanepb.Name, take func(ping.Message)) {
	at := address{p.node.ID(), dataplane.FormatName(name)}
	p.ports.Store(at, p)
	defer p.ports.Delete(at)
	p.node.Announce(name)
	defer p.node.Withdraw(name)
	for {
		select {
		case m := <-p.inbox:
			take(m)
		case <-p.ended:
			return
		}
	}
}

// Send implements ping.Port. A node with a good route and a bad one loses a share of the messages.
func (p *port) Send(m ping.Message) {
	share, nodes := p.network.Serve(p.node.ID(), m.To)
	if rand.Float64() >= share {
		return
	}
	if to, ok := p.ports.Load(address{nodes[0], dataplane.FormatName(m.To)}); ok {
		select {
		case to.(*port).inbox <- m:
		default: // To wait could block two applications that answer each other.
		}
	}
}
