package cli

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	convergedText = "Converged: 3 of 3 nodes connected, 2 of 2 links applied, 9 of 9 routes applied\n"
	missingText   = "Not converged: 2 of 3 nodes connected, 2 of 2 links applied, 4 of 9 routes applied\n" +
		"  node a/1 does not answer\n  node b/1: 5 routes are not applied\n"
)

// notesCall counts the one call in which status asks for the notes of the other replicas.
const notesCall = 1

func TestStatus(t *testing.T) {
	isolate(t)
	server := &stub{unconverged: 1}
	address := serve(t, server)
	got := run(t, Options{}, "status", "--server", address)
	if got.Code != exit.NotConverged || got.Stdout != missingText {
		t.Errorf("exit code %d, want %d; stdout\n%s", got.Code, exit.NotConverged, got.Stdout)
	}
	checkErrorLine(t, got.Stderr, "Error: not converged\n")
	if got := run(t, Options{}, "status", "--server", address); got.Code != exit.Done || got.Stdout != convergedText {
		t.Errorf("exit code %d, stdout\n%s", got.Code, got.Stdout)
	}
}

// The console's badge has the same words.
func TestStatusBeginsWithItsVerdict(t *testing.T) {
	risk := func(impact *slimcppb.Impact) *slimcppb.Summary {
		return &slimcppb.Summary{MessagesAtRisk: true, Impact: impact}
	}
	for _, c := range []struct {
		answer *slimcppb.ConvergenceResponse
		want   string
	}{
		{&slimcppb.ConvergenceResponse{Converged: true}, "Converged"},
		{&slimcppb.ConvergenceResponse{}, "Not converged"},
		{&slimcppb.ConvergenceResponse{Busy: new(true)}, "Keeping up"},
		{&slimcppb.ConvergenceResponse{Converged: true, Summary: risk(slimcppb.Impact_IMPACT_LOSS.Enum())}, "Messages are lost"},
		{&slimcppb.ConvergenceResponse{Busy: new(true), Summary: risk(slimcppb.Impact_IMPACT_UNKNOWN.Enum())}, "Messages at risk"},
		{&slimcppb.ConvergenceResponse{Summary: risk(nil)}, "Messages at risk"},
	} {
		if got := statusHeading(output.NewPrinter(output.SlimCPStyle), c.answer); !strings.HasPrefix(got, c.want+": 0 of 0 nodes") {
			t.Errorf("%v gives %q, want %q", c.answer, got, c.want)
		}
	}
}

func TestStatusWarns(t *testing.T) {
	isolate(t)
	server := &stub{warnings: []string{"two processes with one id: a/1"}}
	got := run(t, Options{}, "status", "--server", serve(t, server))
	if want := convergedText + "  warning: two processes with one id: a/1\n"; got.Code != exit.Done || got.Stdout != want {
		t.Errorf("exit code %d, stdout\n%s", got.Code, got.Stdout)
	}
}

// Nodes that are gone keep nothing from converging unless all are expected.
func TestStatusExpectsAll(t *testing.T) {
	isolate(t)
	const text = "Converged: 3 of 5 nodes connected, 2 departed, 2 of 2 links applied, 9 of 9 routes applied\n"
	for line, c := range map[string]struct {
		code   int
		stderr string
	}{
		"status":              {exit.Done, ""},
		"status --expect-all": {exit.NotConverged, "Error: not all nodes are there: 2 departed\n"},
	} {
		got := run(t, Options{}, append(strings.Fields(line), "--server", serve(t, &stub{departed: 2}))...)
		if got.Code != c.code || got.Stdout != text || got.Stderr != c.stderr {
			t.Errorf("%s: exit code %d, stdout\n%sstderr %q", line, got.Code, got.Stdout, got.Stderr)
		}
	}
	server := &stub{departed: 2}
	got := run(t, Options{}, "status", "--expect-all", "--wait", "--server", serve(t, server))
	if got.Code != exit.Done || got.Stdout != convergedText || server.calls() != 3+notesCall {
		t.Errorf("waiting: exit code %d after %d calls, stdout\n%s", got.Code, server.calls(), got.Stdout)
	}
	got = run(t, Options{}, "status", "--expect-all", "--wait", "--timeout", "1s", "--server", serve(t, &stub{departed: 1 << 40}))
	if got.Code != exit.NotConverged || !strings.HasSuffix(got.Stderr, " departed within 1s\n") {
		t.Errorf("waiting in vain: exit code %d, stderr %q", got.Code, got.Stderr)
	}
}

func TestStatusWaits(t *testing.T) {
	isolate(t)
	server := &stub{unconverged: 3}
	got := run(t, Options{}, "status", "--wait", "--server", serve(t, server))
	if got.Code != exit.Done || got.Stdout != convergedText || server.calls() != 4+notesCall {
		t.Errorf("exit code %d after %d calls, stdout\n%s", got.Code, server.calls(), got.Stdout)
	}
}

func TestStatusGivesUp(t *testing.T) {
	isolate(t)
	got := run(t, Options{}, "status", "--wait", "--timeout", "2s", "--server", serve(t, &stub{unconverged: 1 << 30}))
	if got.Code != exit.NotConverged || got.Stdout != missingText {
		t.Errorf("exit code %d, stdout\n%s", got.Code, got.Stdout)
	}
	checkErrorLine(t, got.Stderr, "Error: not converged within 2s\n")
}

func TestStatusWaitsForNoErrorThatStays(t *testing.T) {
	isolate(t)
	server := &stub{fail: status.Error(codes.Unimplemented, "unknown service")}
	got := run(t, Options{}, "status", "--wait", "--server", serve(t, server))
	if got.Code != exit.Failed || server.calls() != 1 || !strings.Contains(got.Stderr, "UNIMPLEMENTED") {
		t.Errorf("exit code %d after %d calls: %s", got.Code, server.calls(), got.Stderr)
	}
}
