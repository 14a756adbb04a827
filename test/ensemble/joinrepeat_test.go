package ensemble_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestARepeatedJoinKeepsTheSettingsOfTheEarlierOne(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	line, _ := e.invite("hub")
	dir := t.TempDir()
	files := func() string { return read(t, dir, "node.yaml") + read(t, dir, "sidecar.yaml") }
	e.says(joinAt(dir, line, "--external-endpoint", "hub.example:21001", "--mtls-only", "--node-id", "first"), "has joined", "!kept")
	first := files()

	e.says(joinAt(dir, line), "kept from the earlier join: --external-endpoint, --mtls-only, --node-id;", "!replaced")
	e.says(joinAt(dir, line, "--no-sidecar"), "kept from the earlier join", "--force", "!has joined")
	if files() != first {
		t.Fatalf("the files have changed:\n%s", files())
	}
	e.says(joinAt(dir, line, "--external-endpoint", "hub.example:21002"), "replaced")
	if want := strings.ReplaceAll(first, "21001", "21002"); files() != want {
		t.Errorf("with another port the files are:\n%s", files())
	}
	e.says(joinAt(dir, line, "--force"), "has joined", "!kept")
	e.says(joinAt(dir, line), "has joined", "!kept")
	if strings.Contains(files(), "hub.example") {
		t.Errorf("--force has kept the port:\n%s", files())
	}
}

// 0.9.0 has recorded no flags.
func TestARepeatedJoinDropsNoSettingOfUnknownFlags(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	line, _ := e.invite("hub")
	dir, port := t.TempDir(), "--external-endpoint=hub.example:21001"
	e.says(joinAt(dir, line, port), "has joined")
	if err := os.Remove(filepath.Join(dir, ".flags.json")); err != nil {
		t.Fatal(err)
	}
	e.says(joinAt(dir, line), "would drop or change settings", "--force", "!has joined")
	e.says(joinAt(dir, line, port), "has joined", "!replaced")
}

func TestARepeatedJoinOfUnknownFlagsTrustsNoFurtherCA(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	line, _ := e.invite("berlin")
	dir := t.TempDir()
	e.says(joinAt(dir, line, "--mtls-only"), "has joined")
	if err := os.Remove(filepath.Join(dir, ".flags.json")); err != nil {
		t.Fatal(err)
	}
	e.says(joinAt(dir, line), "would drop or change settings", "!has joined")
	e.says(joinAt(dir, line, "--mtls-only"), "has joined", "!replaced")

	line, _ = e.invite("berlin", "--replace")
	e.says(joinAt(dir, line), "--force with the earlier flags that you want to keep:", "--mtls-only=true", "!has joined")
}
