package fleetfile

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

// A replica submits its file when the fingerprint differs from the one in the state. If a new
// default changed the fingerprint, an upgrade would undo "topology apply". The values are
// those of version 0.1.0.
func TestUnchangedFileKeepsItsFingerprint(t *testing.T) {
	for file, want := range map[string]string{
		"{}": "8fa1645084c0a452",
		"topology: {links: [{group: a, neighbors: [b]}]}\nsessions: {failover_grace: 2s}": "84a76fda07755efe",
		"enforce_node_connection: {timeout: 700}":                                         "cb419dcc43b35c9f",
		"enforce_node_connection: {backoff: 100, keepalive: {timeout: 3s}}":               "bba94fc5c475892c",
	} {
		path := filepath.Join(t.TempDir(), "slim-cp.yaml")
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		settings, err := config.Load(t.Context(), path)
		if err != nil {
			t.Fatal(err)
		}
		if got := hex.EncodeToString(configFingerprint(settings.Fleet())[:8]); got != want {
			t.Errorf("the fingerprint of %q is %s, not %s", file, got, want)
		}
	}
}
