package cli

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// filtered is a control plane that has no links and no routes.
type filtered struct{ stub }

func (*filtered) ListLinks(*controlplanepb.LinkListRequest, controlplanepb.ControlPlaneService_ListLinksServer) error {
	return nil
}

func (*filtered) ListRoutes(*controlplanepb.RouteListRequest, controlplanepb.ControlPlaneService_ListRoutesServer) error {
	return nil
}

// A list that is empty for a misspelled name is no good news.
func TestFiltersOfUnknownNodes(t *testing.T) {
	isolate(t)
	address := serve(t, &filtered{})
	for _, c := range []struct {
		line    string
		unknown string // empty: all are known
	}{
		{"link list --origin nobody", "nobody"},
		{"link list -t nobody", "nobody"},
		{"link list --origin beta/b -t nobody", "nobody"},
		{"link list --origin nobody --all -o json", "nobody"},
		{"route list --origin nobody", "nobody"},
		{"route list -t nobody --stale", "nobody"},
		{"link list", ""},
		{"link list --origin beta/b", ""},
		{"route list --origin * -t beta/b", ""},
		{"route list", ""},
	} {
		got := run(t, Options{}, append(strings.Fields(c.line), "--server", address)...)
		if c.unknown == "" {
			if got.Code != exit.Done || got.Stderr != "" {
				t.Errorf("%s: exit code %d, stderr %q", c.line, got.Code, got.Stderr)
			}
			continue
		}
		if got.Code != exit.Failed || got.Stdout != "" {
			t.Errorf("%s: exit code %d, stdout %q", c.line, got.Code, got.Stdout)
		}
		checkErrorLine(t, got.Stderr, "node "+c.unknown+" not found")
	}
	// A group's name matches no route, and of the links only the row of a pair without a link.
	for line, code := range map[string]int{
		"route list --origin beta": exit.Failed, "route list -t beta": exit.Failed, "link list -t beta": exit.Done,
	} {
		got := run(t, Options{}, append(strings.Fields(line), "--server", address)...)
		if got.Code != code || !strings.Contains(got.Stderr, "beta is a group: name one of its nodes, such as beta/b") {
			t.Errorf("%s: exit code %d, stderr %q", line, got.Code, got.Stderr)
		}
	}
	// Scripts that use upstream's tool know an empty list.
	got := run(t, Options{Dialect: Slimctl}, "c", "link", "list", "-o", "nobody", "--server", address)
	if got.Code != exit.Done || got.Stdout != "Links: 0 (applied only)\n\n" || !strings.HasPrefix(got.Stderr, "Warning: list links: node nobody not found") {
		t.Errorf("slimctl: exit code %d, stdout %q, stderr %q", got.Code, got.Stdout, got.Stderr)
	}
}

// In slimctl, to remove what is not there is no error, and to misspell it should not look like
// success.
func TestRemovingAnUnknownGroupWarns(t *testing.T) {
	isolate(t)
	address := serve(t, &stub{})
	got := run(t, Options{Dialect: Slimctl}, "c", "group", "remove", "Alpha", "--server", address)
	if got.Code != exit.Done || got.Stderr != "Warning: group 'Alpha' was not there\n" {
		t.Errorf("exit code %d, stderr %q", got.Code, got.Stderr)
	}
	got = run(t, Options{Dialect: Slimctl}, "c", "domain", "remove", "alpha", "--server", address)
	if got.Code != exit.Done || got.Stderr != "" {
		t.Errorf("exit code %d, stderr %q", got.Code, got.Stderr)
	}
}

// What does not work is no success for a script.
func TestExplainExitCodes(t *testing.T) {
	isolate(t)
	address := serve(t, &stub{})
	for _, format := range []string{"table", "json"} {
		got := run(t, Options{}, "explain", "route", "org/ns/app", "a", "-o", format, "--server", address)
		if got.Code != exit.NotConverged || got.Stdout == "" || got.Stderr != "Error: Route to org/ns/app from group a does not work\n" {
			t.Errorf("exit code %d, stdout %q, stderr %q", got.Code, got.Stdout, got.Stderr)
		}
		if got := run(t, Options{}, "explain", "link", "a", "b", "-o", format, "--server", address); got.Code != exit.Done || got.Stderr != "" {
			t.Errorf("exit code %d, stderr %q", got.Code, got.Stderr)
		}
	}
}
