package cli

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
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
		if got.stdout != string(want) {
			t.Errorf("%s prints\n%s%s\nwant\n%s", line, got.stdout, got.stderr, want)
		}
	}
}

func TestRoleOfADemotedReplica(t *testing.T) {
	const lookalike = `"role":"REPLICA_ROLE_DEMOTED"`
	status := &slimcppb.ReplicaStatus{Role: slimcppb.ReplicaRole_REPLICA_ROLE_DEMOTED, Problem: lookalike}
	for f, want := range map[format]string{formatJSON: "DEMOTED", formatProtoJSON: "REPLICA_ROLE_HELD_BACK"} {
		var output bytes.Buffer
		var got struct{ Role, Problem string }
		if err := encode(&output, f, f.document(status)); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(output.Bytes(), &got); err != nil || got.Role != want || got.Problem != lookalike {
			t.Errorf("%s: %v in %s, want the role %s", f, err, &output, want)
		}
	}
}
