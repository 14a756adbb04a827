package operator

import (
	"context"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// guardedFleet has a guard, which savedState lacks.
type guardedFleet struct {
	*stub
	readError error
}

func (g guardedFleet) GetFleetConfig(context.Context, *slimcppb.GetFleetConfigRequest) (*slimcppb.GetFleetConfigResponse, error) {
	fleet := fleetdoc.Defaults()
	fleet.Guard = &slimcppb.Guard{Trusted: []string{"hub"}}
	return &slimcppb.GetFleetConfigResponse{Config: fleet}, g.readError
}

func TestRestoreAndItsDryRunWarnOfALostGuard(t *testing.T) {
	isolate(t)
	writeFile(t, "saved", string(savedState(t)))
	for warning, readError := range map[string]error{
		"the restore changes the guard":                                    nil,
		"puts back the snapshot's settings; if you need later ones, apply": nil,
		"may differ from the snapshot's":                                   status.Error(codes.Internal, "broken"),
	} {
		server := serve(t, guardedFleet{&stub{}, readError})
		for _, line := range []string{"snapshot restore saved --force --dry-run", "snapshot restore saved --force"} {
			wantParts(t, runLine(t, server, line, ExitDone).stderr, warning, "slim-cp topology apply")
		}
	}
}
