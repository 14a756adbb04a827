package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func (s *stub) ClusterStatus(ctx context.Context, request *slimcppb.ClusterStatusRequest) (*slimcppb.ClusterStatusResponse, error) {
	err := s.note(ctx, "ClusterStatus", request)
	switch {
	case s.empty:
		return &slimcppb.ClusterStatusResponse{ReplicaId: "cp-1-0a1b2c3d"}, err
	case s.slow != nil:
		return s.slow, err
	case s.alone:
		return aloneStatus(), err
	}
	return &slimcppb.ClusterStatusResponse{
		ClusterId: "858d1e69-71c3-4c11-80a9-cba698d5647f", ReplicaId: "cp-2-00000002", LeaderId: "cp-1-0a1b2c3d",
		Term: 3, Generation: 2, Index: 120, Schema: 1, FailureTolerance: 1, LeaderWorks: true,
		Notes: []string{"the active fleet configuration differs from this replica's file: topology"},
		Replicas: []*slimcppb.ReplicaStatus{
			{
				ReplicaId: "cp-1-0a1b2c3d", Name: "cp-1", Address: "cp-1.example:50053", Role: slimcppb.ReplicaRole_REPLICA_ROLE_LEADER,
				Contact: slimcppb.Contact_CONTACT_ANSWERS, Health: "healthy",
				Healthy: true, Ready: new(true), AppliedIndex: 120, Version: "v1", Schema: 1, Sessions: 12,
			},
			{
				ReplicaId: "cp-2-00000002", Name: "cp-2", Address: "cp-2.example:50053", Role: slimcppb.ReplicaRole_REPLICA_ROLE_VOTER,
				Contact: slimcppb.Contact_CONTACT_ANSWERS, Health: "healthy",
				Healthy: true, Ready: new(true), AppliedIndex: 119, Lag: 1, LastContactMs: proto.Int64(40), Version: "v1", Schema: 1,
			},
			{
				ReplicaId: "cp-3-00000003", Name: "cp-3", Address: "cp-3.example:50053", Role: slimcppb.ReplicaRole_REPLICA_ROLE_VOTER,
				Contact: slimcppb.Contact_CONTACT_SILENT, Health: "unreachable", Problem: "cannot be reached: no connection to cp-3.example:50053",
			},
			{
				ReplicaId: "cp-4-00000004", Name: "cp-4", Address: "cp-4.example:50053", Role: slimcppb.ReplicaRole_REPLICA_ROLE_DEMOTED,
				Contact: slimcppb.Contact_CONTACT_ANSWERS, Health: "healthy",
				Healthy: true, Ready: new(true), AppliedIndex: 120, LastContactMs: proto.Int64(1500), Version: "v2", Schema: 2,
			},
		},
	}, err
}

func (s *stub) Init(ctx context.Context, request *slimcppb.InitRequest) (*slimcppb.InitResponse, error) {
	return &slimcppb.InitResponse{ClusterId: "c1", ReplicaId: "cp-1-0a1b2c3d"}, s.note(ctx, "Init", request)
}

func (s *stub) Join(request *slimcppb.JoinClusterRequest, stream grpc.ServerStreamingServer[slimcppb.JoinProgress]) error {
	if err := s.note(stream.Context(), "Join", request); err != nil {
		return err
	}
	for _, progress := range []*slimcppb.JoinProgress{
		{Line: "added, replicating the log", VoteInMs: new(int64(30_000))},
		{Line: "votes", Role: slimcppb.ReplicaRole_REPLICA_ROLE_VOTER, Done: true},
	} {
		progress.ReplicaId, progress.ClusterId = "cp-2-00000002", "c1"
		if err := stream.Send(progress); err != nil {
			return err
		}
		if s.novote {
			<-stream.Context().Done()
			return stream.Context().Err()
		}
	}
	return nil
}

func (s *stub) Leave(ctx context.Context, request *slimcppb.LeaveRequest) (*slimcppb.LeaveResponse, error) {
	return &slimcppb.LeaveResponse{ReplicaId: "cp-1-0a1b2c3d"}, s.note(ctx, "Leave", request)
}

func (s *stub) RemoveReplica(ctx context.Context, request *slimcppb.RemoveReplicaRequest) (*slimcppb.RemoveReplicaResponse, error) {
	return &slimcppb.RemoveReplicaResponse{}, s.note(ctx, "RemoveReplica", request)
}

func (s *stub) PromoteReplica(ctx context.Context, request *slimcppb.PromoteReplicaRequest) (*slimcppb.PromoteReplicaResponse, error) {
	return &slimcppb.PromoteReplicaResponse{}, s.note(ctx, "PromoteReplica", request)
}

func (s *stub) DemoteReplica(ctx context.Context, request *slimcppb.DemoteReplicaRequest) (*slimcppb.DemoteReplicaResponse, error) {
	return &slimcppb.DemoteReplicaResponse{}, s.note(ctx, "DemoteReplica", request)
}

func (s *stub) TransferLeadership(ctx context.Context, request *slimcppb.TransferLeadershipRequest) (*slimcppb.TransferLeadershipResponse, error) {
	return &slimcppb.TransferLeadershipResponse{LeaderId: "cp-2-00000002"}, s.note(ctx, "TransferLeadership", request)
}

func (s *stub) FinalizeUpgrade(ctx context.Context, request *slimcppb.FinalizeUpgradeRequest) (*slimcppb.FinalizeUpgradeResponse, error) {
	return &slimcppb.FinalizeUpgradeResponse{Schema: 2}, s.note(ctx, "FinalizeUpgrade", request)
}

// savedState is a snapshot of an empty state.
func savedState(t *testing.T) []byte {
	t.Helper()
	return stateOf(t, "c1", nil)
}

// stateOf returns the snapshot of a new cluster. fleet may be nil.
func stateOf(t *testing.T, clusterID string, fleet *slimcppb.FleetConfig) []byte {
	t.Helper()
	store, init := fsm.New(), &slimcppb.InitCluster{ClusterId: clusterID}
	commands := []*slimcppb.Command{{Payload: &slimcppb.Command_InitCluster{InitCluster: init}}}
	if fleet != nil {
		init.ActiveSchema = fsm.SchemaVersion
		commands = append(commands, &slimcppb.Command{
			Generation: 1, Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: fleet}},
		})
	}
	for _, result := range store.Apply(5, 2, &slimcppb.Entry{Commands: commands}) {
		if result.Err != nil {
			t.Fatal(result.Err)
		}
	}
	var content strings.Builder
	if err := store.Capture().Write(&content); err != nil {
		t.Fatal(err)
	}
	return []byte(content.String())
}

func (s *stub) SaveSnapshot(request *slimcppb.SaveSnapshotRequest, stream grpc.ServerStreamingServer[slimcppb.SaveSnapshotResponse]) error {
	if err := s.note(stream.Context(), "SaveSnapshot", request); err != nil {
		return err
	}
	for part := s.snapshot; len(part) > 0; {
		n := min(len(part), 64)
		if err := stream.Send(&slimcppb.SaveSnapshotResponse{Part: &slimcppb.SaveSnapshotResponse_Data{Data: part[:n]}}); err != nil {
			return err
		}
		part = part[n:]
	}
	if s.cutOff {
		return nil
	}
	return stream.Send(&slimcppb.SaveSnapshotResponse{Part: &slimcppb.SaveSnapshotResponse_Info{Info: &slimcppb.SnapshotInfo{ClusterId: "c1"}}})
}

func (s *stub) RestoreSnapshot(stream grpc.ClientStreamingServer[slimcppb.RestoreSnapshotRequest, slimcppb.RestoreSnapshotResponse]) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if err := s.note(stream.Context(), "RestoreSnapshot", first); err != nil {
		return err
	}
	var content []byte
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		content = append(content, part.GetData()...)
	}
	s.mu.Lock()
	s.snapshot = content
	s.mu.Unlock()
	return stream.SendAndClose(&slimcppb.RestoreSnapshotResponse{Info: &slimcppb.SnapshotInfo{ClusterId: "c1", Generation: 2, Index: 5}})
}

func TestClusterStatusOfANonMember(t *testing.T) {
	isolate(t)
	got := run(t, Options{}, "cluster", "status", "--server", serve(t, &stub{empty: true}))
	if got.Code != exit.Done || !strings.HasPrefix(got.Stdout, "Replica cp-1 is not a member of a cluster: ") {
		t.Errorf("exit code %d:\n%s%s", got.Code, got.Stdout, got.Stderr)
	}
}

// aloneStatus is the answer of the last of three voters, as version 0.10.0 gives it: without contacts or advice.
func aloneStatus() *slimcppb.ClusterStatusResponse {
	const voter = slimcppb.ReplicaRole_REPLICA_ROLE_VOTER
	return &slimcppb.ClusterStatusResponse{
		ClusterId: "c1", ReplicaId: "cp-2-00000002", QuorumLost: true, Term: 3, Index: 119, Schema: 1,
		Notes: []string{"another note"},
		Replicas: []*slimcppb.ReplicaStatus{
			{ReplicaId: "cp-1-0a1b2c3d", Name: "cp-1", Role: voter, Health: "unreachable", Problem: "cannot be reached"},
			{
				ReplicaId: "cp-2-00000002", Name: "cp-2", Role: voter, Health: "unhealthy", AppliedIndex: 119,
				Problem: "it last heard from a leader 5s ago", LastContactMs: proto.Int64(5000), Version: "v1", Schema: 1,
			},
			{ReplicaId: "cp-3-00000003", Name: "cp-3", Role: voter, Health: "unreachable", Problem: "cannot be reached"},
		},
	}
}

// TestQuorumLost: it is said, and nobody who does not answer has figures.
func TestQuorumLost(t *testing.T) {
	isolate(t)
	got := run(t, Options{}, "cluster", "status", "--server", serve(t, &stub{alone: true}))
	if got.Code != exit.Done || got.Stderr != "" {
		t.Errorf("exit code %d: %s", got.Code, got.Stderr)
	}
	compareGolden(t, filepath.Join("testdata", "slim-cp", "cluster-status-alone.txt"), got.Stdout)
}

// TestClusterStatusDoesNotCountTheVoters: the replica knows more than who has answered, such as who refuses it.
func TestClusterStatusDoesNotCountTheVoters(t *testing.T) {
	isolate(t)
	answer := aloneStatus()
	answer.QuorumLost = false
	got := run(t, Options{}, "cluster", "status", "--server", serve(t, &stub{slow: answer}))
	if got.Code != exit.Done || strings.Contains(got.Stdout, "quorum") {
		t.Errorf("exit code %d:\n%s", got.Code, got.Stdout)
	}
}

// TestUnfinishedJoin: a replica that was taken in is not a failure, nor done.
func TestUnfinishedJoin(t *testing.T) {
	for name, c := range map[string]struct {
		server *stub
		code   int
		want   string
	}{
		"taken in":  {&stub{novote: true}, exit.UnknownOutcome, "cp-2-00000002 joined, does not vote yet; repeat the command to wait for it"},
		"no answer": {&stub{hang: true}, exit.UnknownOutcome, "no answer within 1s (the change may or may not have been made"},
		"refused":   {&stub{fail: status.Error(codes.FailedPrecondition, "no")}, exit.Failed, "FAILED_PRECONDITION: no\n"},
	} {
		t.Run(name, func(t *testing.T) {
			isolate(t)
			got := run(t, Options{}, "cluster", "join", "cp-1.example:50053", "--timeout", "1s", "--server", serve(t, c.server))
			if got.Code != c.code {
				t.Errorf("exit code %d, want %d", got.Code, c.code)
			}
			checkErrorLine(t, got.Stderr, c.want)
		})
	}
}

// What fails on this side is not said of the control plane.
func TestSnapshotFileTrouble(t *testing.T) {
	home := isolate(t)
	address := serve(t, &stub{snapshot: savedState(t)})
	file := filepath.Join(home, "none", "state")
	got := run(t, Options{}, "snapshot", "save", file, "--server", address)
	if got.Code != exit.Failed || strings.Contains(got.Stderr, address) {
		t.Errorf("exit code %d: %s", got.Code, got.Stderr)
	}
	checkErrorLine(t, got.Stderr, "Error: save snapshot: open "+file+": no such file or directory\n")
}

func TestSnapshotCommands(t *testing.T) {
	home := isolate(t)
	server := &stub{snapshot: savedState(t)}
	address, file := serve(t, server), filepath.Join(home, "state")
	want := "cluster: c1\n  last change: -\n  nodes: 0, links: 0, names: 0, segments: 1, secrets: 0\n"
	for _, line := range []string{"save " + file + " --server " + address, "inspect " + file} {
		got := run(t, Options{}, append([]string{"snapshot"}, strings.Fields(line)...)...)
		if got.Code != exit.Done || !strings.Contains(got.Stdout, want) {
			t.Errorf("%s: exit code %d:\n%s%s", line, got.Code, got.Stdout, got.Stderr)
		}
	}
	saved := string(server.snapshot)
	for _, force := range []bool{false, true} {
		got := run(t, Options{}, "snapshot", "restore", file, "--server", address, fmt.Sprintf("--force=%v", force), "-o", "wide")
		if got.Code != exit.Done || !strings.Contains(got.Stdout, "generation: 2") || string(server.snapshot) != saved {
			t.Errorf("restore: exit code %d:\n%s%s", got.Code, got.Stdout, got.Stderr)
		}
		if first, ok := server.lastRequest().(*slimcppb.RestoreSnapshotRequest); !ok || first.GetOptions().GetForce() != force {
			t.Errorf("restore with force %v asked %v", force, server.lastRequest())
		}
	}
	if entries, err := os.ReadDir(home); err != nil || len(entries) != 1 {
		t.Errorf("left behind: %v, %v", entries, err)
	}
}

// A pipe gets the state, and stays a pipe; "-" is standard output; a link that somebody
// else made is replaced with --force, and what it leads to stays as it is.
func TestSnapshotGoesWhereItIsAskedTo(t *testing.T) {
	home := isolate(t)
	server := &stub{snapshot: savedState(t)}
	address := serve(t, server)
	got := run(t, Options{}, "snapshot", "save", "-", "--server", address)
	if got.Code != exit.Done || got.Stdout != string(server.snapshot) {
		t.Errorf("to standard output: exit code %d, %d bytes: %s", got.Code, len(got.Stdout), got.Stderr)
	}

	pipe := filepath.Join(home, "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	read := make(chan string, 1)
	go func() {
		content, _ := os.ReadFile(pipe)
		read <- string(content)
	}()
	got = run(t, Options{}, "snapshot", "save", pipe, "--server", address)
	if content := <-read; got.Code != exit.Done || content != string(server.snapshot) {
		t.Errorf("to a pipe: exit code %d, %d bytes: %s", got.Code, len(content), got.Stderr)
	}
	if info, err := os.Lstat(pipe); err != nil || info.Mode()&os.ModeNamedPipe == 0 {
		t.Errorf("the pipe became %v, %v", info.Mode(), err)
	}

	victim, link := filepath.Join(home, "victim"), filepath.Join(home, "link")
	if err := errors.Join(os.WriteFile(victim, []byte("mine"), 0o600), os.Symlink(victim, link)); err != nil {
		t.Fatal(err)
	}
	runLine(t, address, "snapshot save "+link, exit.Failed)
	got = run(t, Options{}, "snapshot", "save", link, "--force", "--server", address)
	content, err := os.ReadFile(victim)
	if got.Code != exit.Done || err != nil || string(content) != "mine" {
		t.Errorf("over a link: exit code %d, it leads to %q, %v: %s", got.Code, content, err, got.Stderr)
	}

	server.snapshot = server.snapshot[:len(server.snapshot)/2]
	if got := run(t, Options{}, "snapshot", "save", "-", "--server", address); got.Code == exit.Done {
		t.Error("half a state went to standard output, and the exit code is 0")
	}
}

// Other names of open files are no places for another file, and standard output under
// its other names has the state alone.
func TestSnapshotGoesToOpenFiles(t *testing.T) {
	home := isolate(t)
	server := &stub{snapshot: savedState(t)}
	address := serve(t, server)
	for _, name := range []string{"standard output", "another file"} {
		file, err := os.Create(filepath.Join(home, name))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		root := &cobra.Command{Use: "slim-cp"}
		root.AddCommand(NewCommands(Options{})...)
		var stdout, stderr bytes.Buffer
		root.SetOut(&stdout)
		if name == "standard output" {
			root.SetOut(file)
		}
		root.SetErr(&stderr)
		root.SetArgs([]string{"snapshot", "save", fmt.Sprintf("/proc/self/fd/%d", file.Fd()), "--server", address})
		code := Execute(t.Context(), root)
		content, err := os.ReadFile(file.Name())
		if code != exit.Done || err != nil || string(content) != string(server.snapshot) {
			t.Errorf("to %s: exit code %d, %d bytes, %v: %s", name, code, len(content), err, stderr.String())
		}
	}
}

// A file is complete or what it was before.
func TestBadSnapshotIsNotKept(t *testing.T) {
	good := savedState(t)
	damaged := append([]byte(nil), good...)
	damaged[len(damaged)/2] ^= 1
	for name, server := range map[string]*stub{
		"damaged": {snapshot: damaged}, "half": {snapshot: good[:len(good)/2]},
		"cut off": {snapshot: good, cutOff: true}, "none": {fail: status.Error(codes.Unavailable, "no leader")},
	} {
		t.Run(name, func(t *testing.T) {
			home := isolate(t)
			file := filepath.Join(home, "state")
			if err := os.WriteFile(file, good, 0o600); err != nil {
				t.Fatal(err)
			}
			got := run(t, Options{}, "snapshot", "save", file, "--server", serve(t, server))
			if got.Code != exit.Failed || strings.Count(got.Stderr, "\n") != 1 || strings.Contains(got.Stderr, "rpc error") {
				t.Errorf("exit code %d: %s", got.Code, got.Stderr)
			}
			content, err := os.ReadFile(file)
			entries, _ := os.ReadDir(home)
			if err != nil || string(content) != string(good) || len(entries) != 1 {
				t.Errorf("the file from before is gone, or something is left: %v, %v", err, entries)
			}
		})
	}
}

// A file that is whole and cannot be a state is told apart from a damaged one, with all
// that is wrong.
func TestInspectTellsWhatIsWrong(t *testing.T) {
	file := filepath.Join(isolate(t), "state")
	store := fsm.New()
	command := &slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c1"}}}
	store.Apply(1<<63, 1<<63, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})
	var content strings.Builder
	if err := store.Capture().Write(&content); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(content.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	got := run(t, Options{}, "snapshot", "inspect", file)
	if got.Code != exit.Failed || !strings.Contains(got.Stderr, "the index is 9223372036854775808") ||
		!strings.Contains(got.Stderr, "the term is 9223372036854775808") || !strings.Contains(got.Stderr, "2 problems") {
		t.Errorf("exit code %d: %s%s", got.Code, got.Stdout, got.Stderr)
	}
}

// A damaged file is refused before anybody is asked.
func TestDamagedSnapshotIsNotSent(t *testing.T) {
	home := isolate(t)
	file := filepath.Join(home, "state")
	if err := os.WriteFile(file, []byte("no snapshot"), 0o600); err != nil {
		t.Fatal(err)
	}
	server := &stub{}
	got := run(t, Options{}, "snapshot", "restore", file, "--server", serve(t, server))
	if got.Code != exit.Failed || server.calls() != 0 || !strings.Contains(got.Stderr, file) {
		t.Errorf("exit code %d after %d calls: %s", got.Code, server.calls(), got.Stderr)
	}
}

// TestChangeIsSentAgain: under the same id, once, and only when the replica was not
// available.
func TestChangeIsSentAgain(t *testing.T) {
	unavailable, refused := status.Error(codes.Unavailable, "no leader"), status.Error(codes.NotFound, "no such thing")
	for name, c := range map[string]struct {
		fails []error
		calls int
		code  int
	}{
		"at once":         {nil, 1, exit.Done},
		"refused":         {[]error{refused}, 1, exit.Failed},
		"at the second":   {[]error{unavailable, nil}, 2, exit.Done},
		"not at all":      {[]error{unavailable, unavailable, nil}, 2, exit.Failed},
		"refused in time": {[]error{unavailable, refused}, 2, exit.Failed},
		"unknown then":    {[]error{unavailable, status.Error(codes.Aborted, "outcome unknown")}, 2, exit.UnknownOutcome},
		"unknown at once": {[]error{status.Error(codes.Aborted, "outcome unknown")}, 1, exit.UnknownOutcome},
	} {
		t.Run(name, func(t *testing.T) {
			isolate(t)
			var ids []string
			server := &stub{}
			note := func(_ context.Context, _ string, incoming metadata.MD) error {
				ids = append(ids, strings.Join(incoming.Get("slimcp-request-id"), ","))
				if len(ids) > len(c.fails) {
					return nil
				}
				return c.fails[len(ids)-1]
			}
			address := serve(t, server, grpc.UnaryInterceptor(func(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
				incoming, _ := metadata.FromIncomingContext(ctx)
				if err := note(ctx, info.FullMethod, incoming); err != nil {
					return nil, err
				}
				return handler(ctx, request)
			}))
			got := run(t, Options{}, "segment", "add", "x", "--server", address)
			if got.Code != c.code || len(ids) != c.calls {
				t.Errorf("exit code %d after %d calls, want %d after %d: %s", got.Code, len(ids), c.code, c.calls, got.Stderr)
			}
			for _, id := range ids {
				if id == "" || id != ids[0] {
					t.Errorf("request ids %q", ids)
				}
			}
		})
	}
}

// TestStaleList: the age of the answer does not mix with it.
func TestStaleList(t *testing.T) {
	isolate(t)
	address := serve(t, &stub{}, grpc.StreamInterceptor(func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		if incoming, _ := metadata.FromIncomingContext(stream.Context()); strings.Join(incoming.Get("slimcp-consistency"), ",") == "stale" {
			if err := stream.SetHeader(metadata.Pairs("slimcp-index", "42", "slimcp-age-ms", "1500")); err != nil {
				return err
			}
		}
		return handler(service, stream)
	}))
	fresh := run(t, Options{}, "node", "list", "--server", address)
	old := run(t, Options{}, "node", "list", "--stale", "--server", address)
	if fresh.Stderr != "" || old.Stderr != "As of index 42, at most 1.5s old\n" || old.Stdout != fresh.Stdout {
		t.Errorf("stderr %q and %q, stdout\n%s\n%s", fresh.Stderr, old.Stderr, fresh.Stdout, old.Stdout)
	}
}
