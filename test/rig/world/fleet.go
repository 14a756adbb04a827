package world

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

// AddNode makes a node of a group, stopped. Its endpoints are ID.GROUP.internal:1
// and ID.GROUP.example:1 unless the changes say otherwise.
func (w *World) AddNode(group, id string, changes ...func(*simulator.NodeOptions)) *simulator.Node {
	w.t.Helper()
	options := simulator.NodeOptions{
		ID: id, Group: group, Servers: []simulator.Server{{"control-plane"}}, Logger: w.logger.Named("dataplane"),
		Endpoint:         fmt.Sprintf("%s.%s.internal:1", id, group),
		ExternalEndpoint: fmt.Sprintf("%s.%s.example:1", id, group),
	}
	var node *simulator.Node
	options.Dialer = func(ctx context.Context, address string) (net.Conn, error) { return w.dialAs(ctx, node, address) }
	for _, change := range changes {
		change(&options)
	}
	var machine *sidecarMachine
	if len(options.Servers) > 0 && options.Servers[0][0] == sidecarAddress {
		machine = &sidecarMachine{dial: options.Dialer}
		options.Dialer = machine.accept
	}
	if w.options.MixedReleases {
		options.Retries = w.drawRetries(group+"/"+id, machine != nil)
	}
	node, err := w.Network.NewNode(options)
	if err != nil {
		w.t.Fatal(err)
	}
	if machine != nil {
		w.sidecars[node.ID()] = machine
	}
	w.nodes = append(w.nodes, node)
	return node
}

// drawRetries makes half of the nodes older ones. Of the others, those without a sidecar may lack our
// backoff. The result depends only on the seed and the node's id.
func (w *World) drawRetries(nodeID string, hasSidecar bool) simulator.Retries {
	random := rand.New(rand.NewPCG(w.options.Seed, uint64(crc32.ChecksumIEEE([]byte(nodeID))))) //nolint:gosec // A seed must repeat its run.
	switch {
	case random.IntN(2) == 0:
		return simulator.Retries{}
	case hasSidecar:
		return simulator.SidecarRetries
	case random.IntN(2) == 0:
		return simulator.ShortRetries
	}
	return simulator.DefaultRetries
}

// dialAs is how a node connects to the control plane.
func (w *World) dialAs(ctx context.Context, node *simulator.Node, address string) (net.Conn, error) {
	if _, isolated := w.isolated.Load(node.ID()); isolated {
		return nil, errRefused
	}
	return w.Dial(ctx, address)
}

// Isolate takes a registered node's way to the control plane away, and nothing else, or gives it back.
func (w *World) Isolate(node *simulator.Node, on bool) {
	if !on {
		w.isolated.Delete(node.ID())
		return
	}
	w.isolated.Store(node.ID(), true)
	w.CloseStream(node)
}

// Join adds a node and starts it.
func (w *World) Join(group, id string, changes ...func(*simulator.NodeOptions)) *simulator.Node {
	w.t.Helper()
	node := w.AddNode(group, id, changes...)
	w.Start(node)
	return node
}

// NoExternal leaves a node without an endpoint that other groups can dial.
func NoExternal(options *simulator.NodeOptions) { options.ExternalEndpoint = "" }

// AsCopy makes a node a restored image of the one that has its id.
func AsCopy(options *simulator.NodeOptions) { options.Copy = true }

// Start starts a node's process.
func (w *World) Start(node *simulator.Node) {
	w.t.Helper()
	w.log.registered.Delete(node.ID())
	w.StartSidecar(node)
	if err := node.Start(); err != nil {
		w.t.Fatal(err)
	}
}

// HasRegistered reports whether the log has got a registration of a node since Start. It does not ask
// the state, so a judge that uses it notices a record that the control plane has lost.
func (w *World) HasRegistered(node *simulator.Node) bool {
	_, ok := w.log.registered.Load(node.ID())
	return ok
}

// Name is the name of one application; the same text gives the same instance.
func Name(text string) *dataplanepb.Name { return simulator.InstanceName("org", "ns", text) }

// Key is the name as the state has it.
func Key(name *dataplanepb.Name) fsm.Name {
	key, err := fsm.ParseName(name)
	if err != nil {
		panic(err) // only a test's own typing error gets here
	}
	return key
}

// Link returns the live link of two groups.
func (w *World) Link(a, b string) *fsm.Link {
	w.t.Helper()
	link, ok := w.View().LinkBetween(a, b)
	if !ok {
		w.t.Fatalf("there is no link %s~%s", a, b)
	}
	return link
}

// Record returns a node's record in the state.
func (w *World) Record(id string) *fsm.Node {
	w.t.Helper()
	node, ok := w.View().Node(id)
	if !ok {
		w.t.Fatalf("the state has no node %s", id)
	}
	return node
}

// Push sends a node a command behind the reconciler's back and returns its
// answer.
func (w *World) Push(nodeID string, command *controllerpb.ConfigurationCommand) southbound.Answer {
	w.t.Helper()
	session, ok := w.Record(nodeID).CommandSession()
	if !ok {
		w.t.Fatalf("node %s has no session", nodeID)
	}
	answers := make(chan southbound.Answer, 1)
	call := southbound.Call{NodeID: nodeID, Session: session.Name, Term: w.View().LeaderTerm(), Command: command}
	w.Southbound().Call(call, func(answer southbound.Answer) { answers <- answer })
	return <-answers
}
