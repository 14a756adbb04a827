package site_test

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/site"
)

// nodeVersion matches the node's image, its crate, its tag in values for upstream's chart, and prose like "SLIM 3.6.1".
var nodeVersion = regexp.MustCompile(`(?:agntcy/slim:|agntcy-slim@|slim:\n +image: \{tag: "?)([\w.-]*\w)|\bSLIM (3\.\d+\.\d+)`)

// wantNodeVersion reports whether a text names a version of the node, and fails for any but the constant's.
func wantNodeVersion(t *testing.T, name string, text []byte) (named bool) {
	t.Helper()
	for _, match := range nodeVersion.FindAllSubmatch(text, -1) {
		named = true
		if version := string(match[1]) + string(match[2]); version != site.NodeVersion {
			t.Errorf("%s names the node %s, want %s", name, version, site.NodeVersion)
		}
	}
	return named
}

func TestJoinAsksForTheNodesRelease(t *testing.T) {
	files, err := site.Site{Group: "berlin", Addresses: []string{"cp.example.org:50052"}, Listen: "0.0.0.0:46357", Kubernetes: true}.Files()
	if err != nil {
		t.Fatal(err)
	}
	if !wantNodeVersion(t, "values.yaml", files["values.yaml"]) {
		t.Error("values.yaml leaves the node's version to upstream's chart")
	}
}

// No test can ask the registry, and a tag that it lacks leaves every pod in ImagePullBackOff.
func TestStaticFilesAskForTheNodesRelease(t *testing.T) {
	project, named := os.DirFS("../../.."), map[string]bool{}
	visit := func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "node_modules" || entry.Name() == "venv" || entry.Name() == "testdata":
			return fs.SkipDir
		case !entry.Type().IsRegular() || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(project, path)
		named[path] = wantNodeVersion(t, path, text)
		return err
	}
	for _, top := range []string{"README.md", "cmd", "deploy", "docs", "internal", "scripts"} {
		if err := fs.WalkDir(project, top, visit); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{"deploy/helm/slim-site/values.yaml", "deploy/node/kubernetes/values.yaml", "docs/sites.md"} {
		if !named[path] {
			t.Errorf("%s names no version of the node", path)
		}
	}
}
