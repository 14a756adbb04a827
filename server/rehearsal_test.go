package server

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
)

// A dry run of a restore fails if and only if the restore does.
func TestDryRunAgreesWithTheRestore(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	folder := t.TempDir()
	// start returns what runs a command line against a new replica with some keys.
	start := func(keys ...byte) func(line string) (int, string) {
		var listed []string
		for _, b := range keys {
			listed = append(listed, base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{b}, 32)))
		}
		yaml := "topology: {registration_auth: {type: shared_secret}}"
		if len(keys) > 0 {
			yaml += fmt.Sprintf("\nencryption: {keys: [%s]}", strings.Join(listed, ", "))
		}
		address := "unix://" + serving(t, lone(t, yaml)).settings.Northbound[0].Endpoint.Address
		return func(line string) (int, string) {
			var out strings.Builder
			root := &cobra.Command{Use: "slim-cp"}
			root.AddCommand(cli.NewCommands(cli.Options{Dialect: cli.SlimCP})...)
			root.SetArgs(append(strings.Fields(line), "--server", address))
			root.SetOut(&out)
			root.SetErr(&out)
			return cli.Execute(t.Context(), root), out.String()
		}
	}
	whole, redacted, addGroup := filepath.Join(folder, "whole"), filepath.Join(folder, "redacted"), "group add berlin "+strings.Repeat("s", 40)
	first := start(1)
	for _, line := range []string{addGroup, "snapshot save " + whole, "snapshot save --redact " + redacted} {
		if code, out := first(line); code != exit.Done {
			t.Fatalf("%s: %s", line, out)
		}
	}
	for name, c := range map[string]struct {
		keys         []byte
		before       []string
		file, reason string
	}{
		"the key comes second":        {[]byte{2, 1}, nil, whole, ""},
		"another key":                 {[]byte{2}, nil, whole, "the encryption key"},
		"no key":                      {nil, nil, whole, "the encryption key"},
		"the group was evicted":       {[]byte{2}, []string{addGroup, "group remove berlin"}, whole, ""},
		"a redacted secret is there":  {[]byte{2}, []string{addGroup}, redacted, ""},
		"a redacted secret is absent": {[]byte{1}, nil, redacted, "is redacted"},
	} {
		run := start(c.keys...)
		for _, line := range c.before {
			if code, out := run(line); code != exit.Done {
				t.Fatalf("%s: %s: %s", name, line, out)
			}
		}
		dry, said := run("snapshot restore --force --dry-run " + c.file)
		actual, _ := run("snapshot restore --force " + c.file)
		if dry != actual || (dry == exit.Failed) != (c.reason != "") || !strings.Contains(said, c.reason) {
			t.Errorf("%s: the restore exits with %d, the dry run with %d: %s", name, actual, dry, said)
		}
	}
}
