package cli

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/northbound"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// deadAddress is an address that nobody listens on.
func deadAddress(t *testing.T) string {
	t.Helper()
	listener := listen(t)
	defer listener.Close()
	return listener.Addr().String()
}

// silentAddress is an address where connections are made and nothing is ever said.
func silentAddress(t *testing.T) string {
	t.Helper()
	listener := listen(t)
	t.Cleanup(func() { _ = listener.Close() })
	return listener.Addr().String()
}

func noLeader(t *testing.T) string {
	t.Helper()
	refusal := must.Value(status.New(codes.Unavailable, "no leader").WithDetails(&errdetails.ErrorInfo{Reason: northbound.ReasonNoLeader}))
	return serve(t, &stub{fail: refusal.Err()})
}

// serveUnix serves the stub on a Unix socket, and returns its endpoint.
func serveUnix(t *testing.T, s services) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "n.sock")
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	controlplanepb.RegisterControlPlaneServiceServer(server, s)
	slimcppb.RegisterClusterServiceServer(server, s)
	registerChecks(server, s)
	slimcppb.RegisterRowServiceServer(server, rowsOfEntries{entries: s})
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		_ = server.Serve(listener)
	}()
	t.Cleanup(func() {
		server.Stop()
		<-stopped
	})
	return "unix://" + path
}

// TestServersAreAskedRoundRobin: the first one that is available answers.
func TestServersAreAskedRoundRobin(t *testing.T) {
	suite.Slow(t)
	const silent = "it says nothing"
	for name, first := range map[string]func(*testing.T) string{
		"nobody listens":      deadAddress,
		silent:                silentAddress,
		"it knows no leader":  noLeader,
		"a socket is missing": func(t *testing.T) string { return "unix://" + filepath.Join(t.TempDir(), "n.sock") },
	} {
		lines := []string{"node list", "segment add x", "status", "status --wait", "cluster status", "cluster promote x", "explain link a b"}
		if name == silent { // each takes a while
			lines = []string{"node list", "status --wait"}
		}
		for _, line := range lines {
			t.Run(name+"/"+line, func(t *testing.T) {
				isolate(t)
				second, third := &stub{}, &stub{}
				list := first(t) + ", " + serve(t, second) + "," + serve(t, third)
				got := run(t, Options{}, append(strings.Fields(line), "--timeout", "15s", "--server", list)...)
				calls := 1
				if strings.HasPrefix(line, "status") {
					calls += notesCall
				}
				if got.Code != exit.Done || got.Stderr != "" || second.calls() != calls || third.calls() != 0 {
					t.Errorf("exit code %d, stderr %q, %d and %d calls", got.Code, got.Stderr, second.calls(), third.calls())
				}
			})
		}
	}
}

// A wait goes on with the one that answered.
func TestAWaitStaysWithWhoAnswers(t *testing.T) {
	isolate(t)
	first, second := &stub{fail: status.Error(codes.Unavailable, "no leader")}, &stub{unconverged: 2}
	got := run(t, Options{}, "status", "--wait", "--server", serve(t, first)+","+serve(t, second))
	if got.Code != exit.Done || first.calls() != 1 || second.calls() != 3+notesCall {
		t.Errorf("exit code %d, %d and %d calls", got.Code, first.calls(), second.calls())
	}
}

// The environment and slimctl's file name several as well.
func TestServersInEnvironmentAndFile(t *testing.T) {
	isolate(t)
	server := &stub{}
	list := deadAddress(t) + "," + serve(t, server)
	t.Setenv("SLIM_CP_SERVER", list)
	if got := run(t, Options{}, "node", "list"); got.Code != exit.Done {
		t.Errorf("exit code %d, stderr %q", got.Code, got.Stderr)
	}
	t.Setenv("SLIMCTL_COMMON_OPTS_SERVER", list)
	if got := run(t, Options{Dialect: Slimctl}, "c", "node", "list"); got.Code != exit.Done {
		t.Errorf("exit code %d, stderr %q", got.Code, got.Stderr)
	}
	t.Setenv("SLIMCTL_COMMON_OPTS_SERVER", "")
	clitest.WriteFile(t, "config.yaml", "{endpoint: '"+list+"', tls: {insecure: true}}")
	if got := run(t, Options{Dialect: Slimctl}, "c", "node", "list"); got.Code != exit.Done {
		t.Errorf("exit code %d, stderr %q", got.Code, got.Stderr)
	}
	if server.calls() != 3 {
		t.Errorf("%d calls", server.calls())
	}
}

func TestUnixSocket(t *testing.T) {
	isolate(t)
	server := &stub{}
	if got := run(t, Options{}, "node", "list", "--server", serveUnix(t, server)); got.Code != exit.Done || server.calls() != 1 {
		t.Errorf("exit code %d, stderr %q", got.Code, got.Stderr)
	}
}

// Whoever answers, counts: a refusal is not asked for twice.
func TestARefusalIsAnAnswer(t *testing.T) {
	isolate(t)
	first := serve(t, &stub{fail: status.Error(codes.NotFound, "no such thing")})
	second := &stub{}
	got := run(t, Options{}, "node", "list", "--server", first+","+serve(t, second))
	if got.Code != exit.Failed || second.calls() != 0 {
		t.Errorf("exit code %d, %d calls", got.Code, second.calls())
	}
	checkErrorLine(t, got.Stderr, "list nodes at "+first+": NOT_FOUND: no such thing\n")
}

// When nobody answers the error names all, and says why.
func TestNoServerIsAvailable(t *testing.T) {
	isolate(t)
	dead, leaderless := deadAddress(t), noLeader(t)
	got := run(t, Options{}, "node", "list", "--server", dead+","+leaderless)
	if got.Code != exit.Failed {
		t.Errorf("exit code %d", got.Code)
	}
	checkErrorLine(t, got.Stderr, "list nodes at "+dead+": UNAVAILABLE", "refused", " at "+leaderless+": UNAVAILABLE: no leader; with --stale this command needs no leader\n")
}

// A change that the first one may have made goes to the next one under the same id, so
// that it is made once.
func TestAChangeKeepsItsID(t *testing.T) {
	isolate(t)
	var mu sync.Mutex
	ids := map[string]bool{}
	note := grpc.UnaryInterceptor(func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		incoming, _ := metadata.FromIncomingContext(ctx)
		mu.Lock()
		defer mu.Unlock()
		for _, id := range incoming.Get(northbound.RequestIDKey) {
			ids[id] = true
		}
		return handle(ctx, request)
	})
	first, second := &stub{fail: status.Error(codes.Unavailable, "no leader")}, &stub{}
	got := run(t, Options{}, "segment", "add", "x", "--server", serve(t, first, note)+","+serve(t, second, note))
	if got.Code != exit.Done || first.calls() == 0 || second.calls() != 1 || len(ids) != 1 {
		t.Errorf("exit code %d, stderr %q, %d and %d calls under the ids %v", got.Code, got.Stderr, first.calls(), second.calls(), ids)
	}
}

// What the first one left open, a refusal for want of a leader by the second one does
// not settle.
func TestAChangeThatIsLeftOpenStaysOpen(t *testing.T) {
	isolate(t)
	server := &stub{hang: true}
	address, stop := serveUntil(t, server)
	server.during = func() { go stop() }
	got := run(t, Options{}, "segment", "add", "x", "--server", address+","+noLeader(t))
	if got.Code != exit.UnknownOutcome {
		t.Errorf("exit code %d, stderr %q", got.Code, got.Stderr)
	}
}

// A restore that has begun at one replica is not begun at another one.
func TestARestoreIsSentOnce(t *testing.T) {
	isolate(t)
	clitest.WriteFile(t, "state", string(savedState(t)))
	first, second := &stub{fail: status.Error(codes.Unavailable, "no leader")}, &stub{}
	got := run(t, Options{}, "snapshot", "restore", "state", "--server", serve(t, first)+","+serve(t, second))
	if got.Code == exit.Done || second.calls() != 0 {
		t.Errorf("exit code %d, stderr %q, %d calls", got.Code, got.Stderr, second.calls())
	}
	got = run(t, Options{}, "snapshot", "restore", "state", "--server", deadAddress(t)+","+serve(t, second))
	if got.Code != exit.Done || second.calls() != 1 {
		t.Errorf("exit code %d, stderr %q, %d calls", got.Code, got.Stderr, second.calls())
	}
}

// A snapshot whose beginning is written is not begun again behind it.
func TestASaveIsNotBegunTwice(t *testing.T) {
	isolate(t)
	state := savedState(t)
	got := run(t, Options{}, "snapshot", "save", "-", "--server", serve(t, &halfSaved{state: state})+","+serve(t, &stub{snapshot: state}))
	if got.Code != exit.Failed || len(got.Stdout) >= len(state) {
		t.Errorf("exit code %d, %d bytes of %d", got.Code, len(got.Stdout), len(state))
	}
	got = run(t, Options{}, "snapshot", "save", "-", "--server", noLeader(t)+","+serve(t, &stub{snapshot: state}))
	if got.Code != exit.Done || got.Stdout != string(state) {
		t.Errorf("exit code %d, stderr %q, %d bytes of %d", got.Code, got.Stderr, len(got.Stdout), len(state))
	}
}

// halfSaved becomes unavailable in the middle of a snapshot.
type halfSaved struct {
	stub
	state []byte
}

func (s *halfSaved) SaveSnapshot(_ *slimcppb.SaveSnapshotRequest, stream grpc.ServerStreamingServer[slimcppb.SaveSnapshotResponse]) error {
	half := &slimcppb.SaveSnapshotResponse{Part: &slimcppb.SaveSnapshotResponse_Data{Data: s.state[:len(s.state)/2]}}
	if err := stream.Send(half); err != nil {
		return err
	}
	return status.Error(codes.Unavailable, "this replica stops")
}

// proxied is set in the process that TestNoProxyIsUsed starts: the environment's proxy
// is read once in a process.
const proxied = "OPERATOR_TEST_PROXIED"

// A proxy of the environment is for the web. Replicas are asked directly.
func TestNoProxyIsUsed(t *testing.T) {
	if os.Getenv(proxied) != "" {
		// An address for documentation: nobody answers.
		run(t, Options{}, "node", "list", "--timeout", "1s", "--server", "192.0.2.1:50051")
		return
	}
	proxy := listen(t)
	defer proxy.Close()
	asked := make(chan struct{})
	go func() {
		if connection, err := proxy.Accept(); err == nil {
			_ = connection.Close()
			close(asked)
		}
	}()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestNoProxyIsUsed$")
	child.Env = append(os.Environ(), proxied+"=1", "NO_PROXY=", "no_proxy=")
	for _, variable := range []string{"HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "ALL_PROXY"} {
		child.Env = append(child.Env, variable+"=http://"+proxy.Addr().String())
	}
	if output, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	select {
	case <-asked:
		t.Error("the proxy was asked")
	default:
	}
}
