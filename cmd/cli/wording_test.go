package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestEventsCanBeFilteredByRefusal(t *testing.T) {
	isolate(t)
	runLine(t, serve(t, &fleetStub{text: "x"}), "events --state refused", exit.Done)
}

func TestAFailedDialIsSaidOnce(t *testing.T) {
	isolate(t)
	listener := listen(t)
	address := listener.Addr().String()
	_ = listener.Close()
	got := runLine(t, address, "node list", exit.Failed).Stderr
	if want := "Error: list nodes at " + address + ": UNAVAILABLE: connection refused\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAnArgumentOfAListIsNoUnknownCommand(t *testing.T) {
	isolate(t)
	checkErrorLine(t, runLine(t, serve(t, &fleetStub{}), "name list acme", exit.Usage).Stderr, `name list" takes no arguments`)
}

func TestNoLeaderPointsToStale(t *testing.T) {
	isolate(t)
	for _, c := range []struct {
		hasFlag bool
		args    []string
		reason  string
		want    bool
	}{
		{true, nil, "NO_LEADER", true},
		{true, []string{"--stale"}, "NO_LEADER", false},
		{false, nil, "NO_LEADER", false},
		{true, nil, "OTHER", false},
	} {
		var stderr strings.Builder
		command := &cobra.Command{Use: "list", RunE: func(command *cobra.Command, _ []string) error {
			answer := must.Value(status.New(codes.Unavailable, "no leader").WithDetails(&errdetails.ErrorInfo{Reason: c.reason}))
			refuse := func(context.Context, client.API) error { return answer.Err() } // It makes no call, so no server is needed.
			return client.New(client.SlimCP, "127.0.0.1:1").Connect(command, 0, "list", refuse)
		}}
		if c.hasFlag {
			client.AddStaleFlag(command)
		}
		command.SetArgs(append([]string{}, c.args...))
		command.SetErr(&stderr)
		if code := Execute(t.Context(), command); code != exit.Failed || strings.Contains(stderr.String(), "--stale") != c.want {
			t.Errorf("%+v: exit code %d, %q", c, code, stderr.String())
		}
	}
}

// The record of an ended link is purged long after the next link of its groups has come up.
func TestAPurgedLinkDoesNotReadAsItsGroupsLosingTheirs(t *testing.T) {
	event := &slimcppb.Event{Kind: slimcppb.EventKind_EVENT_KIND_LINK, Id: "old", State: "REMOVED", Groups: []string{"a", "b"}}
	for chosen, want := range map[output.Format]string{output.Table: "a↔b REMOVED an ended link's record; a newer link may be up", output.Wide: "old REMOVED"} {
		if got := (&nodeReport{printer: &output.Printer{Format: chosen}}).eventText(event); !strings.HasSuffix(got, want) {
			t.Errorf("-o %v: got %q, want it to end with %q", chosen, got, want)
		}
	}
}

func TestNotesCallAReplicaWhatTheTableCallsIt(t *testing.T) {
	isolate(t)
	server := serve(t, &clusterServer{answer: func(int32) (*slimcppb.ClusterStatusResponse, error) {
		return threeReplicas(func(answer *slimcppb.ClusterStatusResponse) {
			answer.Notes = []string{"cp-1-1: its note", "cp-3-1: a namesake's note"}
			answer.Replicas[1].Healthy, answer.Replicas[1].Problem = false, "it cannot reach cp-1-1"
			answer.Replicas = append(answer.Replicas, &slimcppb.ReplicaStatus{ReplicaId: "cp-3-2", Name: "cp-3"})
		}), nil
	}})
	got := runLine(t, server, "cluster status --exit-code", exit.NotConverged)
	clitest.WantParts(t, got.Stdout, "\ncp-1: its note\n", "\ncp-3-1: a namesake's note\n", "\ncp-2: it cannot reach cp-1\n")
	clitest.WantParts(t, got.Stderr, "replica cp-2 is not healthy")
	for _, format := range []string{"wide", "json"} {
		clitest.WantParts(t, runLine(t, server, "cluster status -o "+format, exit.Done).Stdout, "cp-1-1: its note")
	}
}

func TestClusterMembersAndListAreItsStatus(t *testing.T) {
	isolate(t)
	server := serve(t, &clusterServer{answer: func(int32) (*slimcppb.ClusterStatusResponse, error) {
		return threeReplicas(func(*slimcppb.ClusterStatusResponse) {}), nil
	}})
	want := runLine(t, server, "cluster status", exit.Done).Stdout
	for _, line := range []string{"cluster members", "cluster list"} {
		if got := runLine(t, server, line, exit.Done).Stdout; got != want {
			t.Errorf("%s prints %s", line, got)
		}
	}
}
