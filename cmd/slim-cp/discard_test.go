package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestDiscardSetAsideWaitsForTheReplicaToJoin(t *testing.T) {
	dir := t.TempDir()
	file, folder := filepath.Join(dir, "slim-cp.yaml"), filepath.Join(dir, "set-aside-20270101T000000Z")
	settings := "cluster: {name: cp-1, data_dir: " + dir + ", endpoint: '127.0.0.1:21053', insecure: true}\n"
	must.Succeed(t, errors.Join(os.WriteFile(file, []byte(settings), 0o600), os.Mkdir(folder, 0o700)))
	for _, step := range []struct {
		flags, want string
		code        int
	}{
		{"", "has not joined its cluster again; --force deletes it", 1},
		{"--force", "Deleted " + folder + "\n", 0},
		{"", "Nothing is set aside", 0},
		{"-o json", `"deleted": []`, 0},
	} {
		var out strings.Builder
		root := newRoot()
		root.SetOut(&out)
		root.SetErr(&out)
		root.SetArgs(append([]string{"cluster", "discard-set-aside", "--config", file}, strings.Fields(step.flags)...))
		if code := cli.Execute(t.Context(), root); code != step.code || !strings.Contains(out.String(), step.want) {
			t.Errorf("with %q: exit code %d: %s", step.flags, code, &out)
		}
	}
}
