package process

import (
	"context"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar"
	"github.com/slim-cp/slim-cp/southbound/note"
	testprocess "github.com/slim-cp/slim-cp/test/rig/process"
)

// statusOf asks as the kubelet does. Without a dial function it uses the network.
func statusOf(t *testing.T, url string, dial func(context.Context, string, string) (net.Conn, error)) int {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode
}

func TestOnlyTheSecondSidecarOfAPodHasItsNodeRestarted(t *testing.T) {
	dir := t.TempDir()
	for i, want := range []int{http.StatusOK, http.StatusServiceUnavailable} {
		ctx, stop := context.WithCancel(t.Context())
		listening, stopped := make(chan struct{}), make(chan error, 1)
		options := Options{
			Logger: hclog.NewNullLogger(), Dir: dir,
			Listen: testprocess.Loopback(0), Admin: testprocess.Loopback(testprocess.FreePort(t)),
			RunInBackground: func(context.Context) { close(listening) },
		}
		go func() { stopped <- Run(ctx, options) }()
		select {
		case <-listening:
		case err := <-stopped:
			t.Fatal(err)
		}
		if got := statusOf(t, "http://"+options.Admin+"/livez?include=paired", nil); got != want {
			t.Errorf("sidecar %d answers %d, want %d", i+1, got, want)
		}
		if stop(); <-stopped != nil {
			t.Fatal("the sidecar has failed")
		}
	}
}

// partingReplica serves a node, and passes on the note that it is gone.
type partingReplica struct {
	controllerpb.UnimplementedControllerServiceServer
	lastWords chan *slimcppb.SidecarNote
}

func (r partingReplica) OpenControlChannel(stream controllerpb.ControllerService_OpenControlChannelServer) error {
	for {
		m, err := stream.Recv()
		switch said := note.Of(m.GetAck()); {
		case err != nil:
			return err
		case m.GetRegisterNodeRequest() != nil:
			_ = stream.Send(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_RegisterNodeResponse{
				RegisterNodeResponse: &controllerpb.RegisterNodeResponse{Success: true},
			}})
			_ = stream.Send(note.NewAckMessage(&slimcppb.SidecarNote{Terms: &slimcppb.HoldTerms{}}))
		case said.GetNodeGone():
			r.lastWords <- said
			return nil
		}
	}
}

func connectTo(listener *bufconn.Listener) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///pipe", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
}

// lastWordsAfterHook ends the node of a pod as the kubelet does, and returns what the cluster is told.
func lastWordsAfterHook(t *testing.T, p podChecks) *slimcppb.SidecarNote {
	t.Helper()
	southbound, nodes, probes := bufconn.Listen(64<<10), bufconn.Listen(64<<10), bufconn.Listen(64<<10)
	replica, server := partingReplica{lastWords: make(chan *slimcppb.SidecarNote, 1)}, grpc.NewServer()
	controllerpb.RegisterControllerServiceServer(server, replica)
	go func() { _ = server.Serve(southbound) }()
	defer server.Stop()
	options := sidecar.Options{
		Logger:  hclog.NewNullLogger(),
		Connect: func(context.Context, ...grpc.DialOption) (*grpc.ClientConn, error) { return connectTo(southbound) },
	}
	s, stopped := sidecar.New(options), make(chan error)
	go func() { stopped <- s.Serve(t.Context(), nodes, grpc.Creds(insecure.NewCredentials())) }()
	t.Cleanup(func() {
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
	defer serveAdmin(probes, s, p, Options{Options: options}).Close()

	node, err := connectTo(nodes)
	if err != nil {
		t.Fatal(err)
	}
	stream, err := controllerpb.NewControllerServiceClient(node).OpenControlChannel(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	request := &controllerpb.RegisterNodeRequest{NodeId: "n"}
	if err := stream.Send(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_RegisterNodeRequest{RegisterNodeRequest: request}}); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	statusOf(t, "http://127.0.0.1/ending", func(ctx context.Context, _, _ string) (net.Conn, error) { return probes.DialContext(ctx) })
	_ = node.Close()
	return <-replica.lastWords
}

func TestHookMakesAGoodbyeUnlessTheNodeIsRestarted(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p := podChecks{dir: t.TempDir()}
			if restarted {
				p.restartedAt = time.Now()
			}
			if said := lastWordsAfterHook(t, p); said.GetGoodbye() == restarted {
				t.Errorf("the sidecar has restarted: %v; the cluster is told %v", restarted, said)
			}
		})
	}
}
