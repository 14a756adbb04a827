package cli

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// stubChecks serves Change and Restore by the other services of a stub. It finds the same effects in every change.
type stubChecks struct {
	slimcppb.UnimplementedChangeServiceServer
	services any
}

// checker is a stub that decides whether it has the check, and what that finds.
type checker struct {
	stub
	isOld   bool
	effects []*slimcppb.Effect
	last    *slimcppb.ChangeRequest
}

func registerChecks(server *grpc.Server, services any) {
	if c, ok := services.(*checker); !ok || !c.isOld {
		slimcppb.RegisterChangeServiceServer(server, stubChecks{services: services})
	}
}

func (s stubChecks) Restore(stream slimcppb.ChangeService_RestoreServer) error {
	return s.services.(slimcppb.ClusterServiceServer).RestoreSnapshot(stream)
}

func (s stubChecks) Change(ctx context.Context, request *slimcppb.ChangeRequest) (*slimcppb.ChangeResponse, error) {
	response := &slimcppb.ChangeResponse{Changed: true}
	if c, ok := s.services.(*checker); ok {
		c.mu.Lock()
		response.Effects, c.last = c.effects, request
		c.mu.Unlock()
	}
	if request.GetDryRun() {
		return response, nil
	}
	methods := slices.Concat(controlplanepb.ControlPlaneService_ServiceDesc.Methods, slimcppb.ClusterService_ServiceDesc.Methods,
		slimcppb.SiteService_ServiceDesc.Methods, slimcppb.FleetService_ServiceDesc.Methods)
	at := slices.IndexFunc(methods, func(m grpc.MethodDesc) bool { return strings.HasSuffix(request.GetMethod(), "/"+m.MethodName) })
	answer, err := methods[at].Handler(s.services, ctx, func(into any) error { return request.GetRequest().UnmarshalTo(into.(proto.Message)) }, nil)
	if err != nil {
		return nil, err
	}
	response.Response, err = anypb.New(answer.(proto.Message))
	return response, err
}

func runAt(t *testing.T, server, line string) clitest.Outcome {
	t.Helper()
	return run(t, Options{}, append(strings.Fields(line), "--server", server)...)
}

func TestEveryCheckedCommandHasADryRunThatChangesNothing(t *testing.T) {
	isolate(t)
	arguments := map[string]string{"link": "a b", "group add": "a " + strings.Repeat("s", 32), "group invite": "a --address cp.example:1"}
	for path := range checkedCommands {
		noun, _, _ := strings.Cut(path, " ")
		given := arguments[path] + arguments[noun]
		if given == "" {
			given = "a"
		}
		s := &checker{effects: []*slimcppb.Effect{{Text: "it ends a session"}}}
		got := runAt(t, serve(t, s), path+" "+given+" --dry-run")
		clitest.WantOutcome(t, got, exit.Done)
		if !s.last.GetDryRun() || s.calls() > 0 || got.Stdout != "Nothing was changed. The command would have these effects:\n  it ends a session\n" {
			t.Errorf("%s: %d calls after %v, and the output %q", path, s.calls(), s.last, got.Stdout)
		}
	}
}

func TestADryRunFailsIfTheCommandNeedsForce(t *testing.T) {
	isolate(t)
	server := serve(t, &checker{effects: []*slimcppb.Effect{{Kind: "PATH_LOST", Text: "it parts a↔b", NeedsForce: true}}})
	got := runAt(t, server, "segment remove s --dry-run")
	if clitest.WantOutcome(t, got, exit.Failed); !strings.Contains(got.Stdout, "only with --force: it parts a↔b") {
		t.Errorf("the output is %q", got.Stdout)
	}
	for _, flags := range []string{"--dry-run --force", "--force"} {
		got = runAt(t, server, "segment remove s -o json "+flags)
		var document struct {
			Effects []struct {
				Kind       string
				NeedsForce bool `json:"needs_force"`
			}
		}
		clitest.WantOutcome(t, got, exit.Done)
		if err := json.Unmarshal([]byte(got.Stdout), &document); err != nil || len(document.Effects) != 1 || !document.Effects[0].NeedsForce {
			t.Errorf("%s: the output is %q: %v", flags, got.Stdout, err)
		}
	}
	if got = runAt(t, server, "segment remove s --force"); !strings.Contains(got.Stdout, "removed\nEffects:\n  only with --force: it parts a↔b") {
		t.Errorf("the output is %q", got.Stdout)
	}
}

func TestAReplicaWithoutTheCheckMakesOnlyForcedAndHarmlessChanges(t *testing.T) {
	isolate(t)
	for line, isMade := range map[string]bool{
		"link remove a b": false, "link remove a b --force": true, "link remove a b --force --dry-run": false,
		"link add a b": true, "link add a b --dry-run": false,
	} {
		s := &checker{isOld: true}
		got := runAt(t, serve(t, s), line)
		if (s.calls() == 1) != isMade || (got.Code == exit.Done) != isMade || !isMade && !strings.Contains(got.Stderr, "too old to check") {
			t.Errorf("%s: %d calls, and %+v", line, s.calls(), got)
		}
	}
}

func TestACommandPrefersTheReplicaThatHasTheCheck(t *testing.T) {
	isolate(t)
	clitest.WriteFile(t, "fleet.yaml", "{}")
	clitest.WriteFile(t, "state", string(savedState(t)))
	for _, line := range []string{"link remove a b", "link remove a b --force", "link add a b", "topology apply fleet.yaml --force", "snapshot restore state"} {
		old, upgraded := &checker{isOld: true}, &checker{}
		clitest.WantOutcome(t, runAt(t, serve(t, old)+","+serve(t, upgraded), line), exit.Done)
		if slices.ContainsFunc(old.methods, func(method string) bool { return !strings.HasPrefix(method, "Get") }) || upgraded.calls() == 0 {
			t.Errorf("%s: the old replica got %q, and the upgraded one %q", line, old.methods, upgraded.methods)
		}
	}
}

func TestAReplicaWithoutTheCheckPassesOnlyAnUnchangedOrForcedFile(t *testing.T) {
	isolate(t)
	clitest.WriteFile(t, "fleet.yaml", "{}")
	for _, isChanged := range []bool{false, true} {
		for _, flags := range []string{"", "--dry-run", "--force"} {
			s := &checker{isOld: true}
			s.preview = &slimcppb.PreviewFleetConfigResponse{Changed: isChanged}
			got := runAt(t, serve(t, s), "topology apply fleet.yaml "+flags)
			if isRefused := isChanged && flags != "--force"; (got.Code == exit.Failed) != isRefused || isRefused && s.calls() > 0 {
				t.Errorf("changed: %v, %q: %d calls, and %+v", isChanged, flags, s.calls(), got)
			}
		}
	}
}
