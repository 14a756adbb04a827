//go:build spire

package spire_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// startTime is what a server or an agent gets to answer.
const startTime = 30 * time.Second

// domain is a trust domain with a server and an agent, in a folder of its own.
type domain struct {
	name, folder string
	port, bundle int // of the server, and of its bundle for other domains
}

func newDomain(t *testing.T, name string) *domain {
	t.Helper()
	return &domain{name: name, folder: t.TempDir(), port: process.FreePort(t), bundle: process.FreePort(t)}
}

func (d *domain) path(file string) string { return filepath.Join(d.folder, file) }

func (d *domain) id(path string) string { return "spiffe://" + d.name + path }

// startServer runs the server, which asks another domain's for its keys.
func (d *domain) startServer(t *testing.T, other *domain) {
	t.Helper()
	write(t, d.path("server.conf"), fmt.Sprintf(`
server {
  bind_address = "127.0.0.1"
  bind_port = "%d"
  socket_path = "%s"
  trust_domain = "%s"
  data_dir = "%s"
  default_x509_svid_ttl = "20s"
  default_jwt_svid_ttl = "20s"
  experimental { cache_reload_interval = "500ms" }
  federation {
    bundle_endpoint {
      address = "127.0.0.1"
      port = %d
      profile "https_spiffe" {}
    }
    federates_with "%s" {
      bundle_endpoint_url = "https://127.0.0.1:%d"
      bundle_endpoint_profile "https_spiffe" { endpoint_spiffe_id = "%s" }
    }
  }
}
plugins {
  DataStore "sql" { plugin_data { database_type = "sqlite3" connection_string = "%s" } }
  NodeAttestor "join_token" { plugin_data {} }
  KeyManager "memory" { plugin_data {} }
}
`, d.port, d.path("server.sock"), d.name, d.path("server"), d.bundle, other.name, other.bundle, other.id("/spire/server"), d.path("db")))
	process.Start(t, process.Spec{Name: d.name + " server", Path: program("spire-server"), Args: []string{"run", "-config", d.path("server.conf")}})
	d.waitHealthy(t, "spire-server", "server.sock")
}

// startAgent runs the agent. It gives every process of this user the identity of a path, and the
// keys of another domain.
func (d *domain) startAgent(t *testing.T, other *domain, path string) {
	t.Helper()
	write(t, d.path("other.json"), other.ask(t, "bundle", "show", "-format", "spiffe"))
	d.ask(t, "bundle", "set", "-format", "spiffe", "-id", other.id(""), "-path", d.path("other.json"))
	d.ask(t, "entry", "create", "-parentID", d.id("/agent"), "-spiffeID", d.id(path), "-selector", fmt.Sprint("unix:uid:", os.Getuid()),
		"-entryID", "workload", "-dns", "localhost", "-federatesWith", other.id(""))
	write(t, d.path("bundle.pem"), d.ask(t, "bundle", "show", "-format", "pem"))
	var token struct{ Value string }
	if err := json.Unmarshal([]byte(d.ask(t, "token", "generate", "-spiffeID", d.id("/agent"), "-output", "json")), &token); err != nil {
		t.Fatal(err)
	}
	write(t, d.path("agent.conf"), fmt.Sprintf(`
agent {
  data_dir = "%s"
  server_address = "127.0.0.1"
  server_port = "%d"
  socket_path = "%s"
  trust_domain = "%s"
  trust_bundle_path = "%s"
  trust_bundle_format = "pem"
  experimental { sync_interval = "500ms" }
}
plugins {
  NodeAttestor "join_token" { plugin_data {} }
  KeyManager "memory" { plugin_data {} }
  WorkloadAttestor "unix" { plugin_data {} }
}
`, d.path("agent"), d.port, d.path("agent.sock"), d.name, d.path("bundle.pem")))
	process.Start(t, process.Spec{
		Name: d.name + " agent", Path: program("spire-agent"), Args: []string{"run", "-config", d.path("agent.conf"), "-joinToken", token.Value},
	})
	d.waitHealthy(t, "spire-agent", "agent.sock")
}

func (d *domain) waitHealthy(t *testing.T, name, socket string) {
	t.Helper()
	deadline := time.Now().Add(startTime)
	for {
		code, _, stderr := process.Run(t, process.Spec{Name: name, Path: program(name), Args: []string{"healthcheck", "-socketPath", d.path(socket)}}, startTime)
		if code == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s of %s does not answer: %s", name, d.name, stderr)
		}
		<-time.After(100 * time.Millisecond)
	}
}

// ask runs a command of the server.
func (d *domain) ask(t *testing.T, args ...string) string {
	t.Helper()
	args = append(args, "-socketPath", d.path("server.sock"))
	code, stdout, stderr := process.Run(t, process.Spec{Name: "spire-server", Path: program("spire-server"), Args: args}, startTime)
	if code != 0 {
		t.Fatalf("spire-server %s: %s%s", strings.Join(args, " "), stdout, stderr)
	}
	return stdout
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// federation starts two trust domains that trust each other. The replicas are in the first.
func federation(t *testing.T) (own, other *domain) {
	t.Helper()
	own, other = newDomain(t, "own"), newDomain(t, "other")
	own.startServer(t, other)
	other.startServer(t, own)
	own.startAgent(t, other, "/slim-cp")
	other.startAgent(t, own, "/slim/node")
	return own, other
}

// rotate replaces the domain's authority of a kind, "x509" or "jwt", and returns the id of the
// new one. Another domain fetches it before it is used.
func (d *domain) rotate(t *testing.T, kind string, other *domain) string {
	t.Helper()
	var prepared struct {
		Authority struct {
			ID string `json:"authority_id"`
		} `json:"prepared_authority"`
	}
	if err := json.Unmarshal([]byte(d.ask(t, "localauthority", kind, "prepare", "-output", "json")), &prepared); err != nil {
		t.Fatal(err)
	}
	write(t, other.path("other.json"), d.ask(t, "bundle", "show", "-format", "spiffe"))
	other.ask(t, "bundle", "set", "-format", "spiffe", "-id", d.id(""), "-path", other.path("other.json"))
	d.ask(t, "localauthority", kind, "activate", "-authorityID", prepared.Authority.ID)
	return prepared.Authority.ID
}
