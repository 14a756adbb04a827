package cli

import (
	"context"
	"encoding/json"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// clusterServer is a control plane that answers cluster status as the test says.
type clusterServer struct {
	stub
	asked  atomic.Int32
	answer func(asked int32) (*slimcppb.ClusterStatusResponse, error)
}

func (s *clusterServer) ClusterStatus(context.Context, *slimcppb.ClusterStatusRequest) (*slimcppb.ClusterStatusResponse, error) {
	return s.answer(s.asked.Add(1))
}

// threeReplicas is a cluster that is as well as it can be, changed.
func threeReplicas(change func(*slimcppb.ClusterStatusResponse)) *slimcppb.ClusterStatusResponse {
	answer := &slimcppb.ClusterStatusResponse{ClusterId: "c", ReplicaId: "cp-1-1", LeaderId: "cp-1-1", LeaderWorks: true}
	for i, name := range []string{"cp-1", "cp-2", "cp-3"} {
		role, ready := slimcppb.ReplicaRole_REPLICA_ROLE_VOTER, true
		if i == 0 {
			role = slimcppb.ReplicaRole_REPLICA_ROLE_LEADER
		}
		answer.Replicas = append(answer.Replicas, &slimcppb.ReplicaStatus{
			ReplicaId: name + "-1", Name: name, Role: role, Healthy: true, Health: "healthy", Ready: &ready, Schema: 2,
		})
	}
	change(answer)
	return answer
}

// A script that restarts one replica after the other has to know when the next one's
// turn is.
func TestClusterStatusSaysWhenTheNextReplicaMayGo(t *testing.T) {
	isolate(t)
	no := false
	for name, c := range map[string]struct {
		change func(*slimcppb.ClusterStatusResponse)
		code   int
		says   string
	}{
		"all is well":      {func(*slimcppb.ClusterStatusResponse) {}, 0, ""},
		"one is not ready": {func(a *slimcppb.ClusterStatusResponse) { a.Replicas[2].Ready = &no }, exit.NotConverged, "cp-3 is not ready"},
		"one is not healthy": {func(a *slimcppb.ClusterStatusResponse) {
			a.Replicas[1].Healthy, a.Replicas[1].Problem = false, "its disk is full"
		}, exit.NotConverged, "its disk is full"},
		"nobody leads": {func(a *slimcppb.ClusterStatusResponse) { a.LeaderId = "" }, exit.NotConverged, "nobody leads"},
		"no quorum": {func(a *slimcppb.ClusterStatusResponse) {
			a.LeaderId, a.QuorumLost = "", true
		}, exit.NotConverged, "the quorum is lost"},
		"one does not vote yet": {func(a *slimcppb.ClusterStatusResponse) {
			a.Replicas[1].Role = slimcppb.ReplicaRole_REPLICA_ROLE_NON_VOTER
		}, exit.NotConverged, "cp-2 does not vote yet"},
		"one is demoted": {func(a *slimcppb.ClusterStatusResponse) {
			a.Replicas[1].Role = slimcppb.ReplicaRole_REPLICA_ROLE_DEMOTED
		}, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			server := &clusterServer{answer: func(int32) (*slimcppb.ClusterStatusResponse, error) { return threeReplicas(c.change), nil }}
			address := serve(t, server)
			if got := run(t, Options{}, "cluster", "status", "--server", address); got.Code != 0 {
				t.Errorf("without --exit-code: %d %s", got.Code, got.Stderr)
			}
			got := run(t, Options{}, "cluster", "status", "--exit-code", "--server", address)
			if got.Code != c.code || !strings.Contains(got.Stderr, c.says) || !strings.Contains(got.Stdout, "READY") {
				t.Errorf("exit code %d, %s%s", got.Code, got.Stdout, got.Stderr)
			}
		})
	}
}

func TestClusterStatusWaits(t *testing.T) {
	isolate(t)
	no := false
	server := &clusterServer{answer: func(asked int32) (*slimcppb.ClusterStatusResponse, error) {
		switch asked {
		case 1:
			return nil, status.Error(codes.Unavailable, "it is just starting")
		case 2:
			return threeReplicas(func(a *slimcppb.ClusterStatusResponse) { a.Replicas[0].Ready = &no }), nil
		}
		return threeReplicas(func(*slimcppb.ClusterStatusResponse) {}), nil
	}}
	got := run(t, Options{}, "cluster", "status", "--wait", "--server", serve(t, server))
	if got.Code != 0 || server.asked.Load() != 3 {
		t.Errorf("exit code %d after %d looks: %s", got.Code, server.asked.Load(), got.Stderr)
	}
	never := &clusterServer{answer: func(int32) (*slimcppb.ClusterStatusResponse, error) {
		return threeReplicas(func(a *slimcppb.ClusterStatusResponse) { a.Replicas[0].Ready = &no }), nil
	}}
	got = run(t, Options{}, "cluster", "status", "--wait", "--timeout", "1s", "--server", serve(t, never))
	if got.Code != exit.NotConverged || never.asked.Load() < 2 || !strings.Contains(got.Stderr, "cp-1 is not ready") {
		t.Errorf("exit code %d after %d looks: %s", got.Code, never.asked.Load(), got.Stderr)
	}
}

// A new cluster begins with one member, who is healthy before the others have joined.
func TestClusterStatusWaitsForExpectedReplicas(t *testing.T) {
	isolate(t)
	server := &clusterServer{answer: func(asked int32) (*slimcppb.ClusterStatusResponse, error) {
		return threeReplicas(func(a *slimcppb.ClusterStatusResponse) { a.Replicas = a.Replicas[:min(asked, 3)] }), nil
	}}
	args := []string{"cluster", "status", "--expect-replicas", "3", "--server", serve(t, server)}
	got := run(t, Options{}, args...)
	if got.Code != exit.NotConverged || !strings.Contains(got.Stderr, "1 of 3 expected replicas") {
		t.Errorf("with one member: exit code %d, %s", got.Code, got.Stderr)
	}
	got = run(t, Options{}, append(args, "--wait")...)
	if got.Code != 0 || server.asked.Load() != 3 {
		t.Errorf("exit code %d after %d looks: %s", got.Code, server.asked.Load(), got.Stderr)
	}
}

// What a replica refused is in the table when there is something, and always in the
// document. A replica that does not answer has no counts.
func TestClusterStatusShowsWhatWasRefused(t *testing.T) {
	isolate(t)
	status := func(counters *slimcppb.ConnectionCounters, args ...string) string {
		server := &clusterServer{answer: func(int32) (*slimcppb.ClusterStatusResponse, error) {
			return threeReplicas(func(a *slimcppb.ClusterStatusResponse) {
				a.Replicas[0].Ports = &slimcppb.PortCounters{Nodes: counters, Operators: &slimcppb.ConnectionCounters{Open: 3}}
				a.Replicas[1].Ports = &slimcppb.PortCounters{}
			}), nil
		}}
		got := run(t, Options{}, append([]string{"cluster", "status", "--server", serve(t, server)}, args...)...)
		if got.Code != 0 {
			t.Fatal(got.Stderr)
		}
		return got.Stdout
	}
	refused := &slimcppb.ConnectionCounters{Open: 2, ClosedIdle: 7, ClosedTooMuch: 1, Held: 5, Full: 4}
	clitest.WantParts(t, status(refused), "REFUSED", "nodes: 7 idle,", "nodes: 4 times full")
	table := strings.Split(strings.TrimRight(status(refused, "-o", "wide"), "\n"), "\n")
	for i, end := range []string{"nodes: 7 idle, nodes: 1 sent too much, nodes: 4 times full", "nothing", "-"} {
		if line := strings.TrimRight(strings.TrimSuffix(table[len(table)-3+i], "-"), " "); !strings.HasSuffix(line, "  "+end) {
			t.Errorf("line %q, want %q at its end", line, end)
		}
	}
	if table := status(&slimcppb.ConnectionCounters{Open: 2, Held: 5}); strings.Contains(table, "REFUSED") {
		t.Errorf("nothing was refused:\n%s", table)
	}
	document := status(refused, "-o", "json")
	var parsed struct {
		Replicas []struct {
			Ports *struct {
				Nodes map[string]any `json:"nodes"`
			} `json:"ports"`
		} `json:"replicas"`
	}
	if err := json.Unmarshal([]byte(document), &parsed); err != nil {
		t.Fatal(err)
	}
	if parsed.Replicas[0].Ports == nil || parsed.Replicas[0].Ports.Nodes["closed_idle"] != 7.0 || parsed.Replicas[2].Ports != nil {
		t.Errorf("document %s", document)
	}
}

func TestClusterStatusPutsReasonsBelowTheTable(t *testing.T) {
	isolate(t)
	reason := "cannot be reached: " + strings.Repeat("connection refused; ", 12) + "\x1b[2J"
	address := serve(t, &clusterServer{answer: func(int32) (*slimcppb.ClusterStatusResponse, error) {
		return threeReplicas(func(a *slimcppb.ClusterStatusResponse) {
			a.Replicas[2] = &slimcppb.ReplicaStatus{ReplicaId: "cp-3-1", Name: "cp-3", Health: "unreachable", Problem: reason, Reason: slimcppb.Reason_REASON_REPLICA_UNREACHABLE.Enum()}
			a.Replicas[0], a.Replicas[2] = a.Replicas[2], a.Replicas[0]
		}), nil
	}})
	got := run(t, Options{}, "cluster", "status", "--server", address).Stdout
	table, below, _ := strings.Cut(got, "\n\ncp-3: ")
	if strings.Join(strings.Fields(below), " ") != output.Printable(reason) || !strings.Contains(table, " unreachable ") ||
		strings.Index(table, "  cp-3 ") < strings.Index(table, "  cp-2 ") {
		t.Errorf("got\n%s", got)
	}
	for line := range strings.Lines(got) {
		if utf8.RuneCountInString(line) > 120 {
			t.Errorf("too wide: %s", line)
		}
	}
}

func TestUpgradeSaysWhatIsLeft(t *testing.T) {
	isolate(t)
	for upgraded, want := range []string{"", "first upgrade cp-2, cp-3", "first upgrade cp-3", "All replicas are upgraded"} {
		address := serve(t, &clusterServer{answer: func(int32) (*slimcppb.ClusterStatusResponse, error) {
			return threeReplicas(func(a *slimcppb.ClusterStatusResponse) {
				a.Schema = 2
				for _, replica := range a.Replicas[:upgraded] {
					replica.Schema = 3
				}
			}), nil
		}})
		said := run(t, Options{}, "cluster", "status", "--server", address).Stdout + run(t, Options{}, "cluster", "finalize-upgrade", "--server", address).Stderr
		if got := strings.Join(regexp.MustCompile(`first upgrade.*|All replicas are upgraded`).FindAllString(said, -1), "; "); got != want {
			t.Errorf("with %d upgraded replicas: %q, want %q", upgraded, got, want)
		}
	}
}

func TestAnOutdatedReplicaDoesNotAdviseToFinalize(t *testing.T) {
	isolate(t)
	for name, outdate := range map[string]func(*slimcppb.ReplicaStatus){
		"is fenced":         func(r *slimcppb.ReplicaStatus) { r.Healthy = false },
		"has not caught up": func(r *slimcppb.ReplicaStatus) { r.Ready = new(false) },
	} {
		address := serve(t, &clusterServer{answer: func(int32) (*slimcppb.ClusterStatusResponse, error) {
			return threeReplicas(func(a *slimcppb.ClusterStatusResponse) {
				a.ReplicaId, a.Schema = "cp-2-1", 1
				outdate(a.Replicas[1])
			}), nil
		}})
		said := run(t, Options{}, "cluster", "status", "--server", address).Stdout
		if !strings.Contains(said, "leader: cp-1") || strings.Contains(said, "finalize-upgrade") {
			t.Errorf("a replica that %s says:\n%s", name, said)
		}
	}
}
