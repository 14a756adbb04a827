package process

import (
	"context"
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/internal/auth/selfsigned"
	"github.com/slim-cp/slim-cp/internal/files/input"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/test/rig/must"
	testprocess "github.com/slim-cp/slim-cp/test/rig/process"
)

var shortWait = must.Wait{Timeout: 10 * time.Second, Interval: 10 * time.Millisecond}

// servingReplica serves every node, and keeps the notes of the first registrations.
type servingReplica struct {
	controllerpb.UnimplementedControllerServiceServer
	notes chan *slimcppb.SidecarNote
}

func (r servingReplica) OpenControlChannel(stream controllerpb.ControllerService_OpenControlChannelServer) error {
	m, err := stream.Recv()
	if err != nil {
		return err
	}
	select {
	case r.notes <- note.Of(m.GetRegisterNodeRequest()):
	default:
	}
	_ = stream.Send(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_RegisterNodeResponse{
		RegisterNodeResponse: &controllerpb.RegisterNodeResponse{Success: true},
	}})
	_ = stream.Send(note.NewAckMessage(&slimcppb.SidecarNote{Terms: &slimcppb.HoldTerms{}}))
	for err == nil && !note.Of(m.GetAck()).GetNodeGone() {
		m, err = stream.Recv()
	}
	return err
}

// runSite runs a sidecar in options.Dir, with a replica and a node, until the test ends. It returns the
// note of the node's registration.
func runSite(t *testing.T, options Options) *slimcppb.SidecarNote {
	t.Helper()
	southbound, server, replica := bufconn.Listen(64<<10), grpc.NewServer(), servingReplica{notes: make(chan *slimcppb.SidecarNote, 1)}
	controllerpb.RegisterControllerServiceServer(server, replica)
	go func() { _ = server.Serve(southbound) }()
	t.Cleanup(server.Stop)

	options.Logger, options.Listen = hclog.NewNullLogger(), testprocess.Loopback(testprocess.FreePort(t))
	options.Connect = func(context.Context, ...grpc.DialOption) (*grpc.ClientConn, error) { return connectTo(southbound) }
	options.RunInBackground = func(ctx context.Context) { runNode(ctx, options.Dir, options.Listen) }
	stopped := make(chan error)
	go func() { stopped <- Run(t.Context(), options) }()
	t.Cleanup(func() { must.Succeed(t, <-stopped) })
	shortWait.UntilTrue(t, "the node registers", func() bool { return len(replica.notes) > 0 })
	return <-replica.notes
}

// runNode plays a node whose only connection is that of a peer.
func runNode(ctx context.Context, dir, address string) {
	security := &tls.Config{
		MinVersion:   tls.VersionTLS12,
		RootCAs:      input.Pool(must.Value(input.ReadCertificates(ctx, filepath.Join(dir, selfsigned.AuthorityFile)))),
		Certificates: []tls.Certificate{must.Value(tls.LoadX509KeyPair(filepath.Join(dir, "node.pem"), filepath.Join(dir, "node.key")))},
	}
	connection := must.Value(grpc.NewClient(address, grpc.WithTransportCredentials(credentials.NewTLS(security)), grpc.WithNoProxy()))
	defer connection.Close()
	stream, err := controllerpb.NewControllerServiceClient(connection).OpenControlChannel(ctx)
	if err != nil {
		return
	}
	_ = stream.Send(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_RegisterNodeRequest{
		RegisterNodeRequest: &controllerpb.RegisterNodeRequest{NodeId: "n"},
	}})
	peers := []*controllerpb.ConnectionEntry{{ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_PEER}}
	for m, err := stream.Recv(); err == nil; m, err = stream.Recv() {
		if m.GetConnectionListRequest() != nil {
			_ = stream.Send(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_ConnectionListResponse{
				ConnectionListResponse: &controllerpb.ConnectionListResponse{OriginalMessageId: m.GetMessageId(), Entries: peers, Done: true},
			}})
		}
	}
}

func TestCleanStopOutlastsTheSidecarUntilAReplicaHasServedTheNode(t *testing.T) {
	options := Options{Dir: t.TempDir(), Logger: hclog.NewNullLogger()}
	(&cleanStopRecord{dir: options.Dir, logger: options.Logger}).set(true)
	if said := runSite(t, options); !said.GetFollowsCleanStop() {
		t.Errorf("the registration has the note %v", said)
	}
	shortWait.UntilTrue(t, "the clean stop is forgotten", func() bool { return !fileExists(options.Dir, cleanStopFile) })
}

func TestCleanStopThatCannotBeForgottenIsReportedAndRetried(t *testing.T) {
	options := Options{Dir: t.TempDir(), Version: "test"}
	obstacle := filepath.Join(options.Dir, cleanStopFile, "obstacle")
	must.Succeed(t, os.MkdirAll(obstacle, 0o700))
	runSite(t, options)
	isReported := func() bool {
		return strings.Contains(must.Value(Status(t.Context(), options.Dir)).String(), cleanStopFile+": ")
	}
	shortWait.UntilTrue(t, "the status names the file", isReported)
	must.Succeed(t, os.Remove(obstacle))
	shortWait.UntilTrue(t, "the clean stop is forgotten", func() bool { return !isReported() && !fileExists(options.Dir, cleanStopFile) })
}

func TestForgettingACleanStopThatWasNeverSavedSucceeds(t *testing.T) {
	record := cleanStopRecord{dir: t.TempDir(), logger: hclog.NewNullLogger()}
	record.set(false)
	if failure := record.retrySave(); failure != "" {
		t.Errorf("the failure is %q", failure)
	}
}

func TestCleanStopThatCannotBeSavedIsLoggedOnce(t *testing.T) {
	var log strings.Builder
	record := cleanStopRecord{dir: t.TempDir(), logger: hclog.New(&hclog.LoggerOptions{Output: &log})}
	must.Succeed(t, os.MkdirAll(filepath.Join(record.dir, cleanStopFile, "obstacle"), 0o700))
	record.set(false)
	if failure := record.retrySave(); failure == "" || strings.Count(log.String(), "[ERROR]") != 1 {
		t.Errorf("the failure is %q, and the log has %q", failure, log.String())
	}
}
