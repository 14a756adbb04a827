package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The files in testdata/protojson are what "-o json" printed at commit 6587be7. Scripts read
// this form, so no flag of the test writes them anew.
func TestProtoJSON(t *testing.T) {
	for file, line := range map[string]string{
		"node-list": "node list", "link-list": "link list", "route-list": "route list",
		"route-list-node": "route list -n beta/b", "cluster-join": "cluster join cp-1.example:50053",
	} {
		isolate(t)
		want, err := os.ReadFile(filepath.Join(packageFolder, "testdata", "protojson", file+".json"))
		if err != nil {
			t.Fatal(err)
		}
		got := run(t, Options{}, append(strings.Fields(line), "--server", serve(t, &stub{}), "-o", "protojson")...)
		if got.Stdout != string(want) {
			t.Errorf("%s prints\n%s%s\nwant\n%s", line, got.Stdout, got.Stderr, want)
		}
	}
}
