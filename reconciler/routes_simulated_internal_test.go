package reconciler

import (
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

type controlStream = controllerpb.ControllerService_OpenControlChannelServer

// streamAcceptor is a control plane that hands each stream to the test.
type streamAcceptor struct {
	controllerpb.UnimplementedControllerServiceServer
	streams chan controlStream
}

func (a *streamAcceptor) OpenControlChannel(stream controlStream) error {
	if err := stream.SendHeader(nil); err != nil {
		return err
	}
	a.streams <- stream
	<-stream.Context().Done()
	return nil
}

// simulatedNode is a node of package simulator with its stream.
type simulatedNode struct {
	*simulator.Node
	t        *testing.T
	acceptor *streamAcceptor
	stream   controlStream
}

// register accepts the node's next registration.
func (n *simulatedNode) register() {
	n.stream = <-n.acceptor.streams
	n.receive(func(m *controllerpb.ControlMessage) bool { return m.GetRegisterNodeRequest() != nil })
	response := &controllerpb.RegisterNodeResponse{Success: true}
	n.send(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_RegisterNodeResponse{RegisterNodeResponse: response}})
}

func (n *simulatedNode) send(message *controllerpb.ControlMessage) {
	message.MessageId = "m"
	if err := n.stream.Send(message); err != nil {
		n.t.Fatal(err)
	}
}

// receive returns the next message of a kind, and drops those before it.
func (n *simulatedNode) receive(isWanted func(*controllerpb.ControlMessage) bool) *controllerpb.ControlMessage {
	for {
		message, err := n.stream.Recv()
		if err != nil {
			n.t.Fatal(err)
		}
		if isWanted(message) {
			return message
		}
	}
}

func (n *simulatedNode) command(command *controllerpb.ConfigurationCommand) *controllerpb.ConfigurationCommandAck {
	n.send(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: command}})
	return n.receive(func(m *controllerpb.ControlMessage) bool { return m.GetConfigCommandAck() != nil }).GetConfigCommandAck()
}

// answer carries out a call of a driver. The lists must fit into one chunk.
func (n *simulatedNode) answer(call southbound.Call) southbound.Answer {
	switch {
	case call.ListConnections:
		request := &controllerpb.ConnectionListRequest{}
		n.send(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_ConnectionListRequest{ConnectionListRequest: request}})
		list := n.receive(func(m *controllerpb.ControlMessage) bool { return m.GetConnectionListResponse().GetDone() })
		return southbound.Answer{Connections: list.GetConnectionListResponse().GetEntries()}
	case call.ListRoutes:
		request := &controllerpb.RouteListRequest{}
		n.send(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_RouteListRequest{RouteListRequest: request}})
		list := n.receive(func(m *controllerpb.ControlMessage) bool { return m.GetRouteListResponse().GetDone() })
		return southbound.Answer{Routes: list.GetRouteListResponse().GetEntries()}
	}
	command := &controllerpb.ConfigurationCommand{}
	if err := proto.Unmarshal(call.Encoded, command); err != nil {
		n.t.Fatal(err)
	}
	return southbound.Answer{Ack: n.command(command)}
}

// routeRig has a simulated node with one link, and a leadership without workers. So the test decides what a
// driver does with the one route over that link.
type routeRig struct {
	t          *testing.T
	leadership *leadership
	calls      *questioned
	network    *simulator.Network
	node       *simulatedNode
	// record is the node in the state, which never changes.
	record  *fsm.Node
	key     mirror.Key
	dialled bool
}

// discarding is a log that drops every proposal.
type discarding struct{}

func (discarding) ProposeAsLeader(context.Context, uint64, *slimcppb.Command) (fsm.Result, error) {
	return fsm.Result{}, nil
}

// withRouteRig runs play with the end of a link that has dialled it, or else with the one that has accepted it.
func withRouteRig(t *testing.T, dialled bool, play func(*routeRig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		store, link := stateWithChannel(t)
		r := &routeRig{t: t, calls: &questioned{}, key: mirror.Key{LinkID: link.ID, Name: timerName.Key()}, dialled: dialled}
		r.leadership = newLeadership(Options{
			Proposer: discarding{}, Nodes: r.calls, Store: store, Logger: hclog.NewNullLogger(), LongList: defaultLongList, Strict: true,
		}, rerouteTerm)
		var running sync.WaitGroup
		ctx, cancel := context.WithCancel(t.Context())
		running.Go(func() { r.leadership.outbox.run(ctx) })
		defer running.Wait()
		defer r.leadership.shutDownQueues()
		defer cancel()

		server, listener, acceptor := grpc.NewServer(), bufconn.Listen(1<<16), &streamAcceptor{streams: make(chan controlStream, 1)}
		controllerpb.RegisterControllerServiceServer(server, acceptor)
		running.Go(func() { _ = server.Serve(listener) })
		defer server.Stop()

		r.network = simulator.NewNetwork(simulator.NetworkOptions{})
		source, dest := r.startNode(link.SourceGroup, acceptor, listener), r.startNode(link.DestGroup, acceptor, listener)
		defer source.Kill()
		defer dest.Kill()
		source.command(&controllerpb.ConfigurationCommand{Reconcile: true, ConnectionsToCreate: []*controllerpb.Connection{{
			LinkId: link.ID, ConfigData: `{"endpoint":"http://` + dest.ExternalEndpoint() + `","tls_required":false,"auth_method":"none"}`,
		}}})
		if r.node = dest; dialled {
			r.node = source
		}
		r.record, _ = store.View().Node(fsm.NodeID(r.node.Group(), "n1"))
		r.record.AckedEarlier = 1 // Without this index no route's age is unknown.
		play(r)
	})
}

// stateWithChannel returns a state with a link whose two ends both announce timerName, so its routes may be pinned.
func stateWithChannel(t *testing.T) (*fsm.Store, *fsm.Link) {
	t.Helper()
	l := &lagging{lone: &lone{t: t, store: failingPair(t, "n1")}}
	l.acknowledge(time.Now())
	l.claim(1)
	l.change(2, &slimcppb.NameChange{})
	link, _ := l.pair()
	l.announce(time.Now(), l.session(link.SourceNode))
	return l.store, link
}

func (r *routeRig) startNode(group string, acceptor *streamAcceptor, listener *bufconn.Listener) *simulatedNode {
	node, err := r.network.NewNode(simulator.NodeOptions{
		ID: "n1", Group: group, Endpoint: group + ".internal:1", ExternalEndpoint: group + ".example:1", Servers: []simulator.Server{{"cp"}},
		Dialer: func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) },
	})
	if err != nil {
		r.t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		r.t.Fatal(err)
	}
	n := &simulatedNode{Node: node, t: r.t, acceptor: acceptor}
	n.register()
	return n
}

// nodeHasRoute reports whether the route is in the node's table.
func (r *routeRig) nodeHasRoute() bool {
	return slices.ContainsFunc(r.node.Table(), func(entry simulator.TableEntry) bool {
		return slices.ContainsFunc(entry.Connections, func(over simulator.Connection) bool { return over.LinkID == r.key.LinkID })
	})
}

// nodeRoute is all that a node has of a route.
type nodeRoute struct {
	exists bool
	// plain and pinned are true if the node can delete a copy with that text. interim stands for any other text.
	plain, pinned, interim bool
	// forgotten is true if the node has a copy that no command deletes.
	forgotten bool
}

// takeNodeRoute finds out what the node has of the route, and removes all of it. The answer to a full
// state without routes names each copy that the node can delete.
func (r *routeRig) takeNodeRoute() nodeRoute {
	found := nodeRoute{exists: r.nodeHasRoute()}
	if !found.exists {
		return found
	}
	empty := &controllerpb.ConfigurationCommand{Reconcile: true}
	if r.dialled {
		empty.ConnectionsToCreate = []*controllerpb.Connection{{LinkId: r.key.LinkID, ConfigData: push.KeepConfig}}
	}
	for _, ack := range r.node.command(empty).GetRoutesStatus() {
		switch ack.GetRoute().GetName().GetStrName().GetStrComponent_2() {
		case timerName.C2:
			found.plain = true
		case timerName.C2 + fsm.PinSuffix:
			found.pinned = true
		default:
			found.interim = true
		}
	}
	found.forgotten = r.nodeHasRoute()
	r.node.Forget()
	return found
}
