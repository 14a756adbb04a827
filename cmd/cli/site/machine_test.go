package site_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/site"
)

func TestMissingProgramOfTheNodeIsNoticed(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if (site.Site{}).MissingNodeProgramPath() == "" || (site.Site{Kubernetes: true}).MissingNodeProgramPath() != "" {
		t.Error("only a site on this machine lacks the program")
	}
	if err := os.WriteFile(filepath.Join(dir, "slim"), nil, 0o700); err != nil {
		t.Fatal(err)
	}
	if place := (site.Site{}).MissingNodeProgramPath(); place != "" {
		t.Errorf("the program is missed in %s", place)
	}
}

func TestSidecarTunnelsOnlyWhereTheNodeWouldMisreadTheProxy(t *testing.T) {
	t.Setenv("NO_PROXY", "localhost")
	for proxy, want := range map[string][2]any{"http://proxy:3128": {}, "http://site:s3cret@proxy:3128": {true, "http://127.0.0.1:46360"}} {
		t.Setenv("HTTPS_PROXY", proxy)
		s := example()
		s.FitToMachine()
		files, err := s.Files()
		if err != nil {
			t.Fatal(err)
		}
		ofNode := at(t, files["node.yaml"], "services", "slim/0", "controller", "outbound_clients", "proxy", "url")
		if got := [2]any{at(t, files["sidecar.yaml"], "tunnel"), ofNode}; got != want {
			t.Errorf("%s: got %v, want %v", proxy, got, want)
		}
	}
}
