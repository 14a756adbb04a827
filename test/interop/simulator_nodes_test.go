//go:build interop

package interop_test

import (
	"context"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/sidecar/ping/wire"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// machines are all in which real and simulated nodes differ for a test: what no control plane can make them do.
type machines interface {
	start(spec nodeSpec)
	stop(id string)
	attach(id string, name *dataplanepb.Name)
	// detach ends the oldest application of a name. Unless it unsubscribes, only its connection ends.
	detach(id string, name *dataplanepb.Name, unsubscribes bool)
	// lineTo returns the endpoint that a link to a node must dial, so that cut can end it.
	lineTo(spec nodeSpec, linkID string) string
	cut(linkID string)
	// farLineTo returns an endpoint of a node from which no answer comes within a nanosecond. On loopback one can.
	farLineTo(spec nodeSpec) string
}

type simulatedMachines struct {
	t       *testing.T
	network *simulator.Network
	retries simulator.Retries
}

func newSimulatedMachines(t *testing.T, seed uint64, retries simulator.Retries) simulatedMachines {
	return simulatedMachines{t, simulator.NewNetwork(simulator.NetworkOptions{StalePeerRoutes: true, Seed: seed}), retries}
}

func (m simulatedMachines) node(id string) *simulator.Node {
	return m.network.Node(groupOf(id) + "/" + id)
}

func (m simulatedMachines) start(spec nodeSpec) {
	if m.node(spec.id) == nil {
		node, err := m.network.NewNode(simulator.NodeOptions{
			ID: spec.id, Group: spec.group, Endpoint: spec.endpoint(), ExternalEndpoint: spec.endpoint(),
			StaticPeers: true, ConnectionPerApplication: true, Servers: []simulator.Server{{spec.controlPlane}}, Retries: m.retries,
		})
		if err != nil {
			m.t.Fatal(err)
		}
		m.t.Cleanup(node.Kill)
	}
	if err := m.node(spec.id).Start(); err != nil {
		m.t.Fatal(err)
	}
}

func (m simulatedMachines) stop(id string) {
	node := m.node(id)
	node.Kill()
	for _, name := range node.Names() {
		node.Withdraw(name)
	}
}

func (m simulatedMachines) attach(id string, name *dataplanepb.Name) { m.node(id).Announce(name) }

func (m simulatedMachines) detach(id string, name *dataplanepb.Name, unsubscribes bool) {
	if unsubscribes {
		m.node(id).Withdraw(name)
	} else {
		m.node(id).Abandon(name)
	}
}

func (simulatedMachines) lineTo(spec nodeSpec, _ string) string { return spec.endpoint() }

func (simulatedMachines) farLineTo(spec nodeSpec) string { return spec.endpoint() }

func (m simulatedMachines) cut(linkID string) { m.network.Break(linkID) }

// nodeProgram runs a real node. The path of its configuration follows the arguments.
type nodeProgram struct {
	title string
	path  string
	args  []string
	// retries are those of a simulated node of the same release.
	retries simulator.Retries
}

func bindingsOf(title, python string) nodeProgram {
	return nodeProgram{title: title, path: python, args: []string{"-u", "slim_node.py"}}
}

type realMachines struct {
	t       *testing.T
	program nodeProgram
	nodes   map[string]*node
	apps    map[string][]*bareApp  // by node, oldest first
	lines   map[string][]*balancer // by link id
}

func newRealMachines(t *testing.T, program nodeProgram) *realMachines {
	return &realMachines{t, program, map[string]*node{}, map[string][]*bareApp{}, map[string][]*balancer{}}
}

func (m *realMachines) start(spec nodeSpec) {
	spec.unsigned = true // A bareApp signs nothing.
	spec.backoff = noBackoff
	file := filepath.Join(m.t.TempDir(), "node.yaml")
	if err := os.WriteFile(file, []byte("runtime: {n_cores: 1}\n"+spec.yaml()), 0o600); err != nil {
		m.t.Fatal(err)
	}
	m.nodes[spec.id] = &node{spec, process.Start(m.t, process.Spec{
		Name: spec.id, Path: m.program.path, Args: append(slices.Clone(m.program.args), file), Env: []string{"NO_COLOR=1"},
	})}
}

// stop ends a node by SIGTERM. After SIGKILL its sibling may give up dialling.
func (m *realMachines) stop(id string) {
	m.nodes[id].Terminate(m.t, time.Minute)
	delete(m.apps, id)
}

func (m *realMachines) attach(id string, name *dataplanepb.Name) {
	app := connectBareApp(m.t, m.nodes[id].endpoint(), name)
	app.exchange(&wire.Message{Subscribe: app.subscription})
	m.apps[id] = append(m.apps[id], app)
}

func (m *realMachines) detach(id string, name *dataplanepb.Name, unsubscribes bool) {
	at := slices.IndexFunc(m.apps[id], func(app *bareApp) bool { return proto.Equal(app.subscription.GetHeader().GetSource(), name) })
	if at < 0 {
		m.t.Fatalf("%s has no application %s", id, simulator.FormatName(name))
	}
	if unsubscribes {
		m.apps[id][at].unsubscribe()
	}
	m.apps[id][at].close()
	m.apps[id] = slices.Delete(m.apps[id], at, at+1)
}

func (m *realMachines) lineTo(spec nodeSpec, linkID string) string {
	line := startBalancer(m.t, &process.Replica{Southbound: spec.endpoint()})
	m.lines[linkID] = append(m.lines[linkID], line)
	return line.endpoint
}

// farLineTo returns a port at which TCP connects, and nothing answers.
func (m *realMachines) farLineTo(nodeSpec) string {
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(m.t)))
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = listener.Close() })
	return listener.Addr().String()
}

func (m *realMachines) cut(linkID string) {
	for _, line := range m.lines[linkID] {
		line.stop()
	}
}

// bareApp is an application's connection to a real node, without the session layer. Unlike the bindings,
// it can choose its instance id, and end without unsubscribing.
type bareApp struct {
	t            *testing.T
	stream       grpc.ClientStream
	subscription *wire.Subscribe
	close        func()
	nodeVersion  string
}

func connectBareApp(t *testing.T, endpoint string, name *dataplanepb.Name) *bareApp {
	t.Helper()
	const method, edge, ttl = "/dataplane.proto.v1.DataPlaneService/OpenChannel", 2, 8
	connection, err := grpc.NewClient("passthrough:///"+endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	app := &bareApp{
		t: t, close: func() { _ = connection.Close() },
		subscription: &wire.Subscribe{Header: &wire.Header{Source: name, Destination: name, Ttl: ttl}, Id: rand.Uint64() | 1},
	}
	t.Cleanup(app.close)
	app.within(func() error {
		both := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
		app.stream, err = connection.NewStream(context.Background(), both, method, grpc.WaitForReady(true))
		return err
	})
	offer := &wire.Negotiation{LinkId: uuid.NewString(), Version: "3.3.0", ConnectionType: edge}
	app.nodeVersion = app.exchange(&wire.Message{Link: &wire.Link{Negotiation: offer}}).GetLink().GetNegotiation().GetVersion()
	return app
}

// within closes the connection if a call takes too long, which ends the call.
func (a *bareApp) within(call func() error) {
	a.t.Helper()
	defer time.AfterFunc(stubAnswer, a.close).Stop()
	if err := call(); err != nil {
		a.t.Fatalf("the application %s: %v", simulator.FormatName(a.subscription.GetHeader().GetSource()), err)
	}
}

// exchange sends a message, and returns the node's answer.
func (a *bareApp) exchange(m *wire.Message) *wire.Message {
	a.t.Helper()
	answer := new(wire.Message)
	a.within(func() error {
		if err := a.stream.SendMsg(m); err != nil {
			return err
		}
		return a.stream.RecvMsg(answer)
	})
	return answer
}

// unsubscribe sends the message that package wire lacks. It has the fields of a subscription.
func (a *bareApp) unsubscribe() {
	a.t.Helper()
	const unsubscribeField = 2
	fields, err := proto.Marshal(a.subscription)
	if err != nil {
		a.t.Fatal(err)
	}
	m := new(wire.Message)
	m.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, unsubscribeField, protowire.BytesType), fields))
	a.exchange(m)
}
