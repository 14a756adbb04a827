package cli

import (
	"net"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// sidecarAnswering returns the directory of a sidecar that has a fixed status.
func sidecarAnswering(t *testing.T, site *slimcppb.SiteStatus) string {
	t.Helper()
	dir, answer := t.TempDir(), must.Value(proto.Marshal(site))
	socket := must.Value(net.Listen("unix", filepath.Join(dir, "status.sock")))
	t.Cleanup(func() { _ = socket.Close() })
	go func() {
		for conn, err := socket.Accept(); err == nil; conn, err = socket.Accept() {
			_, _ = conn.Write(answer)
			_ = conn.Close()
		}
	}()
	return dir
}

func TestSiteStatusExitCodes(t *testing.T) {
	isolate(t)
	healthy := sidecarAnswering(t, &slimcppb.SiteStatus{
		Healthy: true, Node: &slimcppb.SiteNode{NodeId: "berlin/n", Connected: true, Answers: true},
		Links: []*slimcppb.SiteLink{{Group: "hub", Up: true}},
	})
	broken := sidecarAnswering(t, &slimcppb.SiteStatus{Findings: []*slimcppb.Finding{{
		Reason: slimcppb.Reason_REASON_NODE_DISCONNECTED, Impact: slimcppb.Impact_IMPACT_LOSS, Cause: "the node is down", Remedy: "start it",
	}}})
	ask := func(code int, dir string, flags ...string) clitest.Outcome {
		t.Helper()
		got := clitest.Run(t, Execute, NewSidecarCommand("1.2.3"), "", append([]string{"status", "--dir", dir}, flags...)...)
		if got.Code != code {
			t.Errorf("exit code %d, want %d: %+v", got.Code, code, got)
		}
		return got
	}
	clitest.WantParts(t, ask(exit.Done, healthy).Stdout, "Healthy", "node: berlin/n", "link: up, to hub")
	clitest.WantParts(t, ask(exit.NotConverged, broken).Stdout, "Not healthy", "the node is down", "start it")
	clitest.WantParts(t, ask(exit.NotConverged, broken, "-o", "json").Stdout, `"the node is down"`, siteHelp)
	clitest.WantParts(t, ask(exit.Failed, t.TempDir()).Stderr, "no sidecar answers")
}
