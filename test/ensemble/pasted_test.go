package ensemble_test

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/paste"
)

func TestPastedStepsOfAJoinKeepAHostileDirectoryAsText(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	line, _ := e.invite("berlin")
	dir := filepath.Join(t.TempDir(), `it's "$(>`+paste.Marker+`)"`)
	for flags, file := range map[string]string{
		"": "sidecar.yaml", "--no-sidecar": "node.yaml", "--kubernetes --image slim-cp": "secret.yaml",
	} {
		var printed struct {
			Commands      []string
			ChartCommands []string `json:"chart_commands"`
		}
		document := e.operate("a", joinAt(dir, line, strings.Fields(flags+" --force -o json")...)...)
		if err := json.Unmarshal([]byte(document), &printed); err != nil {
			t.Fatal(err)
		}
		words := slices.Concat(paste.Split(t, strings.Join(append(printed.Commands, printed.ChartCommands...), "\n"))...)
		if !slices.Contains(words, filepath.Join(dir, file)) {
			t.Errorf("with %q, the steps have the words %q", flags, words)
		}
	}
}
