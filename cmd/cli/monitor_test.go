package cli

import (
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// A watch that falls behind starts again from now. One that is denied ends.
func TestWatchOutlastsAGapButNotADenial(t *testing.T) {
	isolate(t)
	for line, warning := range map[string]string{"node list --watch": "", "monitor --no-logs": "some events are missing"} {
		var calls atomic.Int32
		address := serve(t, &stub{}, grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			var request slimcppb.WatchRequest
			if err := stream.RecvMsg(&request); err != nil {
				return err
			}
			if calls.Add(1) > 1 {
				return status.Errorf(codes.PermissionDenied, "no watch from index %d", request.GetIndex())
			}
			if err := stream.SendMsg(&slimcppb.WatchResponse{Index: 7}); err != nil {
				return err
			}
			return status.Error(codes.OutOfRange, "too old")
		}))
		clitest.WantParts(t, runLine(t, address, line+" --timeout 1m", exit.Failed).Stderr, warning, "no watch from index 0")
	}
}

func TestBundleRefusesNamesThatLeaveItsFolder(t *testing.T) {
	isolate(t)
	address := serve(t, &stub{empty: true}, grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		return stream.SendMsg(&slimcppb.DiagnosticsResponse{File: "../../.profile", Data: []byte("x")})
	}))
	got := runLine(t, address, "debug bundle", exit.Done)
	clitest.WantParts(t, got.Stderr, "it sent a file with the name")
	clitest.WantParts(t, got.Stdout, "with 3 files") // two of status, and the problems
}
