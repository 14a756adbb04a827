package generate_test

import (
	"encoding/json"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/paste"
)

// pasteSteps runs "config generate" in a directory, and returns the calls that its steps make in a shell.
func pasteSteps(t *testing.T, dir string, hosts ...string) (calls [][]string) {
	t.Helper()
	got := run(t, append([]string{"config", "generate", "-o", "json", "--dir", dir}, hosts...)...)
	clitest.WantOutcome(t, got, exit.Done)
	var document struct{ Steps []struct{ Commands []string } }
	if err := json.Unmarshal([]byte(got.Stdout), &document); err != nil {
		t.Fatal(err)
	}
	for _, step := range document.Steps {
		for _, command := range step.Commands {
			calls = append(calls, paste.Split(t, command)...)
		}
	}
	return calls
}

func TestPastedStepsKeepHostilePathsAsText(t *testing.T) {
	clitest.Isolate(t)
	for _, dir := range paste.Hostile() {
		if enter := pasteSteps(t, dir, "cp-1")[0]; !slices.Equal(enter, []string{"cd", must.Value(filepath.Abs(dir))}) {
			t.Errorf("the first step for %q calls %q", dir, enter)
		}
		// Two shells split the check of a file: the operator's, and the one that ssh starts.
		file := "/" + dir
		clitest.WriteFile(t, filepath.Join(dir, "all-replicas.yaml"),
			`cluster: {snapshots: {s3: {url: "s3://backups/prod", platform_identity: true, ca_file: `+strconv.Quote(file)+`}}}`)
		calls := pasteSteps(t, dir)
		at := slices.IndexFunc(calls, func(call []string) bool { return call[0] == "ssh" && len(call) == 3 })
		if at < 0 || !reflect.DeepEqual(paste.Split(t, calls[at][2]), [][]string{{"ls", "-l", file}}) {
			t.Errorf("the steps for %q call %q", file, calls)
		}
	}
}
