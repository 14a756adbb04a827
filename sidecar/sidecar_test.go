package sidecar_test

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar"
	"github.com/slim-cp/slim-cp/sidecar/links"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// The tests of this file speak for the node and for the replica, in fake time.

type message = controllerpb.ControlMessage

// rig is a sidecar, and the replica that it dials.
type rig struct {
	controllerpb.UnimplementedControllerServiceServer
	*sidecar.Sidecar
	t        *testing.T
	listener *bufconn.Listener
	streams  chan *end
	frozen   atomic.Bool // The nodes write nothing any more.
	traffic  atomic.Pointer[slimcppb.TrafficReport]
	log      lastLine
}

// lastLine keeps the last line of a log.
type lastLine struct{ atomic.Pointer[string] }

func (l *lastLine) Write(line []byte) (int, error) {
	l.Store(new(string(line)))
	return len(line), nil
}

// end is the test's end of a stream.
type end struct {
	t        *testing.T
	write    func(*message) error
	received chan *message // It is closed when the stream ends.
}

func newEnd(t *testing.T, write func(*message) error) *end {
	return &end{t: t, write: write, received: make(chan *message, 16)}
}

func (e *end) read(receive func() (*message, error)) {
	defer close(e.received)
	for m, err := receive(); err == nil; m, err = receive() {
		e.received <- m
	}
}

func (e *end) send(m *message) {
	e.t.Helper()
	if err := e.write(m); err != nil {
		e.t.Fatal(err)
	}
	synctest.Wait()
}

// next returns nil if the stream has ended.
func (e *end) next() *message {
	e.t.Helper()
	return within(e.t, e.received)
}

func within[T any](t *testing.T, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(2 * time.Minute):
		t.Fatalf("no %T has come", value)
	}
	return value
}

func withRig(t *testing.T, play func(*testing.T, *rig)) {
	t.Helper()
	withLinks(t, nil, play)
}

func withLinks(t *testing.T, trust *links.Trust, play func(*testing.T, *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, listener: bufconn.Listen(64 << 10), streams: make(chan *end, 64)}
		southbound, server, plain := bufconn.Listen(64<<10), grpc.NewServer(), insecure.NewCredentials()
		controllerpb.RegisterControllerServiceServer(server, r)
		go func() { _ = server.Serve(southbound) }()
		t.Cleanup(server.Stop)
		r.Sidecar = sidecar.New(sidecar.Options{
			Logger:    hclog.New(&hclog.LoggerOptions{Output: &r.log}),
			LinkTrust: trust,
			HasSecret: func(_ context.Context, fingerprint string) bool { return fingerprint == "second" },
			Traffic:   r.traffic.Load,
			Connect: func(context.Context, ...grpc.DialOption) (*grpc.ClientConn, error) {
				return grpc.NewClient("passthrough:///replica", grpc.WithTransportCredentials(plain),
					grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return southbound.DialContext(ctx) }))
			},
		})
		stopped := make(chan error)
		go func() { stopped <- r.Serve(t.Context(), r.listener, grpc.Creds(plain)) }()
		t.Cleanup(func() {
			if err := <-stopped; err != nil {
				t.Error(err)
			}
		})
		play(t, r)
	})
}

func (r *rig) OpenControlChannel(stream grpc.BidiStreamingServer[message, message]) error {
	e := newEnd(r.t, stream.Send)
	r.streams <- e
	e.read(stream.Recv)
	return nil
}

type freezable struct {
	net.Conn
	frozen *atomic.Bool
}

func (c freezable) Write(p []byte) (int, error) {
	if c.frozen.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// connect registers a node at the sidecar. The function that it returns ends the node.
func (r *rig) connect(request *controllerpb.RegisterNodeRequest) (node *end, kill func()) {
	r.t.Helper()
	connection, err := grpc.NewClient("passthrough:///sidecar", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			conn, err := r.listener.DialContext(ctx)
			return freezable{conn, &r.frozen}, err
		}))
	if err != nil {
		r.t.Fatal(err)
	}
	kill = func() { _ = connection.Close() }
	r.t.Cleanup(kill)
	stream, err := controllerpb.NewControllerServiceClient(connection).OpenControlChannel(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	node = newEnd(r.t, stream.Send)
	go node.read(stream.Recv)
	node.send(&message{Payload: &controllerpb.ControlMessage_RegisterNodeRequest{RegisterNodeRequest: request}})
	if node.next().GetAck() == nil || !node.next().GetRegisterNodeResponse().GetSuccess() {
		r.t.Fatal("the node is not greeted")
	}
	return node, kill
}

// accept waits for the sidecar's next stream.
func (r *rig) accept() (replica *end, request *controllerpb.RegisterNodeRequest) {
	r.t.Helper()
	replica = within(r.t, r.streams)
	return replica, replica.next().GetRegisterNodeRequest()
}

func answer(success bool) *message {
	return &message{Payload: &controllerpb.ControlMessage_RegisterNodeResponse{RegisterNodeResponse: &controllerpb.RegisterNodeResponse{Success: success}}}
}

// attach serves the node, and returns the id of the sidecar's request for its routes.
func attach(replica, node *end) string {
	replica.t.Helper()
	replica.send(answer(true))
	replica.send(note.NewAckMessage(&slimcppb.SidecarNote{Terms: &slimcppb.HoldTerms{}}))
	return node.next().GetMessageId()
}

func TestRegistrationHasNeitherTheNodesTokenNorAnOldReport(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		node, _ := r.connect(&controllerpb.RegisterNodeRequest{NodeId: "n", Credentials: "token", Connections: []*controllerpb.ConnectionEntry{{}}})
		for _, reported := range []int{1, 0} {
			replica, request := r.accept()
			if request.GetCredentials() != "" || len(request.GetConnections()) != reported {
				t.Errorf("want %d connections and no credentials, got %v", reported, request)
			}
			attach(replica, node)
		}
	})
}

// A proxy may keep a stream open, and answer its pings, when the replica behind it is dead.
func TestSilentReplicaIsLeft(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		node, _ := r.connect(&controllerpb.RegisterNodeRequest{})
		endsAfter := func(replica *end, want time.Duration) {
			t.Helper()
			if began := time.Now(); replica.next() != nil || time.Since(began) != want {
				t.Errorf("the stream has lasted %v, want %v", time.Since(began), want)
			}
		}
		replica, _ := r.accept()
		endsAfter(replica, 15*time.Second)
		replica, _ = r.accept()
		attach(replica, node)
		synctest.Sleep(50 * time.Second)
		replica.send(&message{Payload: &controllerpb.ControlMessage_Ack{Ack: &controllerpb.Ack{}}})
		endsAfter(replica, time.Minute)
	})
}

func TestRefusedSidecarPausesAndTakesNothingAway(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.connect(&controllerpb.RegisterNodeRequest{})
		replica, _ := r.accept()
		replica.send(answer(false))
		refused := time.Now()
		if r.accept(); time.Since(refused) < 3*time.Second || r.Status().LinkReleases > 0 {
			t.Errorf("the sidecar is back after %v, and is %+v", time.Since(refused), r.Status())
		}
	})
}

func TestSidecarRegistersAgainOnceItHasTheSecretThatTheTermsName(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		node, _ := r.connect(&controllerpb.RegisterNodeRequest{})
		replica, _ := r.accept()
		attach(replica, node)
		for want, secret := range []string{"third", "second"} {
			replica.send(note.NewAckMessage(&slimcppb.SidecarNote{Terms: &slimcppb.HoldTerms{NewSecret: secret}}))
			if synctest.Sleep(5 * time.Second); len(r.streams) != want {
				t.Fatalf("the terms with the %s secret lead to %d new streams, want %d", secret, len(r.streams), want)
			}
		}
	})
}

func TestEachEvictionOrRevocationTakesTheLinksAway(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		node, _ := r.connect(&controllerpb.RegisterNodeRequest{})
		for _, cause := range []*slimcppb.SidecarNote{{Evicted: true}, {SecretRevoked: true}, {Evicted: true}} {
			replica, _ := r.accept()
			attach(replica, node)
			replica.send(note.NewAckMessage(cause))
			if m := node.next(); !m.GetConfigCommand().GetReconcile() {
				t.Fatalf("the node is sent %v", m)
			}
		}
	})
}

func TestSidecarLogsWhyItIsRefused(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.connect(&controllerpb.RegisterNodeRequest{})
		for _, reason := range []string{"domain authentication failed", ""} {
			replica, _ := r.accept()
			refusal := answer(false)
			refusal.GetRegisterNodeResponse().Reason = reason
			replica.send(refusal)
			if line := *r.log.Load(); !strings.Contains(line, "the cluster refused the registration: "+reason) {
				t.Errorf("after the reason %q the log has %q", reason, line)
			}
		}
	})
}

func TestRefusedSidecarShortensALongReason(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.connect(&controllerpb.RegisterNodeRequest{})
		replica, _ := r.accept()
		refusal := answer(false)
		refusal.GetRegisterNodeResponse().Reason = strings.Repeat("x", 10_000)
		replica.send(refusal)
		if line := *r.log.Load(); len(line) > 1000 || !strings.Contains(line, "refused the registration: xxx") {
			t.Errorf("the log has a line of %d bytes: %.200q", len(line), line)
		}
	})
}

func TestNodeCanDeregisterWhileItsSidecarIsAlone(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		node, _ := r.connect(&controllerpb.RegisterNodeRequest{})
		node.send(&message{MessageId: "bye", Payload: &controllerpb.ControlMessage_DeregisterNodeRequest{DeregisterNodeRequest: &controllerpb.DeregisterNodeRequest{}}})
		if got := node.next().GetDeregisterNodeResponse(); !got.GetSuccess() || got.GetOriginalMessageId() != "bye" {
			t.Errorf("the answer is %v", got)
		}
	})
}

func TestSecondNodeWaitsForTheEndOfTheFirst(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		first, kill := r.connect(&controllerpb.RegisterNodeRequest{NodeId: "first"})
		replica, _ := r.accept()
		attach(replica, first)
		r.connect(&controllerpb.RegisterNodeRequest{NodeId: "second"})
		if synctest.Sleep(30 * time.Second); len(r.streams) > 0 || !r.Status().Attached {
			t.Fatalf("there are %d further streams, and the sidecar is %+v", len(r.streams), r.Status())
		}
		kill()
		if _, request := r.accept(); request.GetNodeId() != "second" {
			t.Errorf("the sidecar registers %v", request)
		}
	})
}

func TestFrozenNodeIsReportedAsGone(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		node, _ := r.connect(&controllerpb.RegisterNodeRequest{})
		replica, _ := r.accept()
		attach(replica, node)
		r.frozen.Store(true)
		if began, m := time.Now(), replica.next(); !note.Of(m.GetAck()).GetNodeGone() || time.Since(began) > 15*time.Second {
			t.Errorf("after %v the replica is told %v", time.Since(began), m)
		}
		if synctest.Sleep(5 * time.Second); r.Status().NodesEnded != 1 {
			t.Errorf("the status is %+v", r.Status())
		}
	})
}

func TestNamesOfAllApplicationsAreRepeated(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		node, _ := r.connect(&controllerpb.RegisterNodeRequest{})
		replica, _ := r.accept()
		id := attach(replica, node)
		kinds := []controllerpb.ConnectionType{
			controllerpb.ConnectionType_CONNECTION_TYPE_LOCAL, controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE,
			controllerpb.ConnectionType_CONNECTION_TYPE_EDGE, controllerpb.ConnectionType_CONNECTION_TYPE_PEER,
		}
		for i, kind := range kinds {
			entry := &controllerpb.RouteEntry{Name: fsm.Name{C0: kind.String(), C1: "ns", C2: "app"}.Wire(), Connections: []*controllerpb.ConnectionEntry{{ConnectionType: kind}}}
			node.send(&message{Payload: &controllerpb.ControlMessage_RouteListResponse{RouteListResponse: &controllerpb.RouteListResponse{
				OriginalMessageId: id, Entries: []*controllerpb.RouteEntry{entry}, Done: i == len(kinds)-1,
			}}})
		}
		var names []string
		for _, route := range replica.next().GetConfigCommand().GetRoutesToSet() {
			names = append(names, route.GetName().GetStrName().GetStrComponent_0())
		}
		if want := []string{"CONNECTION_TYPE_LOCAL", "CONNECTION_TYPE_EDGE"}; !slices.Equal(names, want) {
			t.Errorf("the names are %v, want %v", names, want)
		}
	})
}

func TestCommandsWaitWhileTheNodeWithdrawsTheNamesOfALink(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		node, _ := r.connect(&controllerpb.RegisterNodeRequest{})
		replica, _ := r.accept()
		attach(replica, node)
		notify := func(notice *controllerpb.ConfigurationCommand) {
			node.send(&message{Payload: &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: notice}})
			replica.next()
		}
		expectDelay := func(what string, m *message, want time.Duration) {
			t.Helper()
			began := time.Now()
			if replica.send(m); node.next() == nil || time.Since(began) != want {
				t.Errorf("%s has waited for %v, want %v", what, time.Since(began), want)
			}
		}
		var own, foreign []*controllerpb.Route
		for i := range 32 {
			own = append(own, &controllerpb.Route{Name: fsm.Name{C0: "own", C1: "b", C2: strconv.Itoa(i)}.Wire()})
			foreign = append(foreign, &controllerpb.Route{Name: fsm.Name{C0: "far", C1: "b", C2: strconv.Itoa(i)}.Wire()})
		}
		command := &message{Payload: &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: &controllerpb.ConfigurationCommand{RoutesToSet: foreign}}}
		list := &message{Payload: &controllerpb.ControlMessage_ConnectionListRequest{ConnectionListRequest: &controllerpb.ConnectionListRequest{}}}

		notify(&controllerpb.ConfigurationCommand{RoutesToSet: own})
		notify(&controllerpb.ConfigurationCommand{RoutesToDelete: own})
		expectDelay("a command after the end of the node's own names", command, 0)
		notify(&controllerpb.ConfigurationCommand{RoutesToDelete: foreign})
		expectDelay("a list", list, 0)
		expectDelay("a command", command, 100*time.Millisecond)

		// Other notices do not prolong a run, and a command waits even if it sets no route.
		deletion := &message{Payload: &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: &controllerpb.ConfigurationCommand{RoutesToDelete: foreign}}}
		notify(&controllerpb.ConfigurationCommand{RoutesToDelete: foreign})
		synctest.Sleep(60 * time.Millisecond)
		notify(&controllerpb.ConfigurationCommand{RoutesToSet: own})
		expectDelay("a deletion after an announcement", deletion, 40*time.Millisecond)
	})
}

func TestWithheldWithdrawalPrecedesTheEndOfTheNode(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		node, kill := r.connect(&controllerpb.RegisterNodeRequest{})
		replica, _ := r.accept()
		node.send(routeChunk(attach(replica, node), true))
		withdraw := func(i int) {
			lost := []*controllerpb.Route{{Name: fsm.Name{C0: "far", C1: "b", C2: strconv.Itoa(i)}.Wire()}}
			node.send(&message{Payload: &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: &controllerpb.ConfigurationCommand{RoutesToDelete: lost}}})
		}
		for i := range 100 {
			withdraw(i)
			replica.next()
		}
		if withdraw(100); len(replica.received) > 0 {
			t.Fatalf("the sidecar does not withhold %v", replica.next())
		}
		kill()
		if m := replica.next(); len(m.GetConfigCommand().GetRoutesToDelete()) != 1 {
			t.Fatalf("the replica gets %v, want the last withdrawal", m)
		}
		if m := replica.next(); !note.Of(m.GetAck()).GetNodeGone() {
			t.Errorf("the replica gets %v, want the end of the node", m)
		}
	})
}
