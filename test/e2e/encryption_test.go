//go:build e2e

package e2e_test

import (
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// secretPrefix begins every secret of the test, so that a search finds each.
const secretPrefix = "a secret that nobody may read: "

// encrypted returns a file with a secret for group "file", and a key for each letter.
func encrypted(secret, letters string) string {
	yaml := fmt.Sprintf("sessions: {shutdown_delay: 0s}\ntracing: {log_level: debug}\n"+
		"topology: {registration_auth: {type: shared_secret, secrets: {file: %q}}}\n", secretPrefix+secret)
	if letters != "" {
		yaml += "encryption:\n  keys:\n"
	}
	for _, letter := range letters {
		yaml += "  - " + base64.StdEncoding.EncodeToString([]byte(strings.Repeat(string(letter), 32))) + "\n"
	}
	return yaml
}

// Secrets from the file, from the API and from "topology apply" are nowhere in
// plaintext, and nodes register throughout a rotation of the key.
func TestEncryptionOfSecrets(t *testing.T) {
	t.Parallel()
	replicas, saved := process.FormCluster(t, binaries, 3, encrypted("first", "a")), t.TempDir()
	asked := replicas[1]
	restart := func(r *process.Replica, keys string) {
		t.Helper()
		if r.Stop(t); strings.Contains(r.Text(process.Stderr), secretPrefix) {
			t.Errorf("%s has logged a secret", r.Member.Name)
		}
		r.Member.YAML = encrypted("file", keys)
		r.Configure(t, r.Member)
		r.Start(t)
	}
	registers := func(r *process.Replica) {
		t.Helper()
		for _, group := range []string{"file", "api"} {
			if ok, code := register(t, r.Southbound, group, "n", signed(secretPrefix+group, group, "n")); !ok {
				t.Fatalf("group %s at %s: %v", group, r.Member.Name, code)
			}
		}
	}
	asked.MustOperate(t, "group", "add", "api", secretPrefix+"api")
	asked.MustOperate(t, "topology", "apply", "-c", writeConfig(t, encrypted("file", "")))
	whole := asked.MustOperate(t, "snapshot", "save", filepath.Join(saved, "old"))
	redacted := asked.MustOperate(t, "snapshot", "save", "--redact", filepath.Join(saved, "redacted"))
	if !strings.Contains(whole, "secrets with key") || !strings.Contains(redacted, "redacted secrets: 2") {
		t.Errorf("saved:\n%s%s", whole, redacted)
	}

	restart(replicas[2], "")
	replicas[2].WaitLog(t, "southbound listeners are paused", "encryption key is missing")
	fails(t, replicas[2], 1, []string{"encryption.keys"}, "group", "add", "plain", secretPrefix+"plain")

	for _, keys := range []string{"ba", "b"} {
		for _, r := range replicas {
			restart(r, keys)
			registers(r)
		}
		eventually(t, "nothing is pending", func() bool { return len(asked.Status(t).GetNotes()) == 0 })
	}
	for _, name := range []string{"old", "redacted"} { // The key of the first is gone, but the present secrets stay.
		asked.MustOperate(t, "snapshot", "restore", filepath.Join(saved, name))
		registers(asked)
	}
	for _, r := range replicas {
		r.Kill(t)
		wantPrivate(t, r.Member.DataDir)
	}
	wantPrivate(t, filepath.Join(saved, "old"))
}

// wantPrivate checks that no file has a secret, and that only its owner can get at it.
func wantPrivate(t *testing.T, root string) {
	t.Helper()
	err := filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		if content, _ := os.ReadFile(path); strings.Contains(string(content), secretPrefix) {
			t.Errorf("%s has a secret", path)
		}
		if info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
