package cli

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/northbound"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// auditor remembers two changes.
type auditor struct{ stub }

func (*auditor) ListChanges(ctx context.Context, _ *slimcppb.ListChangesRequest) (*slimcppb.ListChangesResponse, error) {
	if len(metadata.ValueFromIncomingContext(ctx, northbound.ConsistencyKey)) > 0 {
		_ = grpc.SetHeader(ctx, metadata.Pairs(northbound.IndexKey, "9"))
	}
	return &slimcppb.ListChangesResponse{Changes: []*slimcppb.ChangeRecord{
		{Index: 7, TimeUnixNanos: 1e18, Caller: &slimcppb.Caller{
			Identity: "alice\x1b[2J", Proof: "basic", Address: "192.0.2.1:5", Action: "add segment", Subject: "segment=s",
		}},
		{Index: 9, TimeUnixNanos: 2e18, Caller: &slimcppb.Caller{Proof: "none", Address: "192.0.2.2:5", Action: "leave cluster"}, ErrorName: "invalid"},
	}}, nil
}

func TestAuditList(t *testing.T) {
	isolate(t)
	address := serve(t, &auditor{})
	got := run(t, Options{Dialect: SlimCP}, "audit", "list", "--server", address)
	for _, want := range []string{
		"2 change(s)", "y ago", "add segment segment=s", "done", "leave cluster", "invalid", `alice`,
	} {
		if !strings.Contains(got.Stdout, want) {
			t.Errorf("%q is missing in\n%s%s", want, got.Stdout, got.Stderr)
		}
	}
	if strings.Contains(got.Stdout, "\x1b") {
		t.Errorf("a name controls the terminal: %q", got.Stdout)
	}
	got = run(t, Options{Dialect: SlimCP}, "audit", "list", "--server", address, "-o", "json")
	if !strings.Contains(got.Stdout, `"action": "add segment"`) || got.Code != 0 {
		t.Errorf("%+v", got)
	}
}

func TestAuditListMayBeStale(t *testing.T) {
	isolate(t)
	clitest.WantParts(t, runLine(t, serve(t, &auditor{}), "audit list --stale", exit.Done).Stderr, "As of index 9")
}
