package cli

import (
	"bytes"
	"context"
	"os"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// guardedFleet has a guard, which savedState lacks.
type guardedFleet struct {
	*stub
	readError error
}

func fleetWithGuard() *slimcppb.FleetConfig {
	fleet := fleetdoc.Defaults()
	fleet.RegistrationAuth, fleet.Guard = fsm.SharedSecret, &slimcppb.Guard{Trusted: []string{"hub"}}
	fleet.Names = &slimcppb.NameRules{Rules: []*slimcppb.NameRule{{Match: "*/*/*"}}}
	return fleet
}

func (g guardedFleet) GetFleetConfig(context.Context, *slimcppb.GetFleetConfigRequest) (*slimcppb.GetFleetConfigResponse, error) {
	return &slimcppb.GetFleetConfigResponse{Config: fleetWithGuard()}, g.readError
}

func TestRestoreWarnsOfALostGuard(t *testing.T) {
	isolate(t)
	clitest.WriteFile(t, "saved", string(savedState(t)))
	for warning, readError := range map[string]error{
		"the restore changes the guard":                                    nil,
		"puts back the snapshot's settings; if you need later ones, apply": nil,
		"may differ from the snapshot's":                                   status.Error(codes.Internal, "broken"),
	} {
		server := serve(t, guardedFleet{&stub{}, readError})
		clitest.WantParts(t, runLine(t, server, "snapshot restore saved --force", exit.Done).Stderr, warning, "slim-cp topology apply")
	}
}

func TestDryRunPredictsThatALostGuardNeedsForce(t *testing.T) {
	isolate(t)
	clitest.WriteFile(t, "saved", string(savedState(t)))
	server := serve(t, &stub{snapshot: stateOf(t, "c1", fleetWithGuard())})
	clitest.WantParts(t, runLine(t, server, "snapshot restore saved --dry-run", exit.Failed).Stderr, "needs --force", "removes the guard")
	clitest.WantParts(t, runLine(t, server, "snapshot restore saved --dry-run --force", exit.Done).Stderr, "removes the guard", "slim-cp topology apply")
}

func TestSaveReplacesTheSnapshotOfAnotherClusterOnlyWithForce(t *testing.T) {
	isolate(t)
	other, own := stateOf(t, "other", nil), savedState(t)
	server := serve(t, &stub{snapshot: own})
	wantFile := func(want []byte) {
		t.Helper()
		if got, err := os.ReadFile("saved"); err != nil || !bytes.Equal(got, want) {
			t.Errorf("the file has other content: %v", err)
		}
	}
	clitest.WriteFile(t, "saved", string(other))
	clitest.WantParts(t, runLine(t, server, "snapshot save saved", exit.Failed).Stderr, "other", "--force")
	wantFile(other)
	runLine(t, server, "snapshot save saved --force", exit.Done)
	wantFile(own)
	runLine(t, server, "snapshot save saved", exit.Done)
}
