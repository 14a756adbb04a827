//go:build interop

package interop_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// nodeStart bounds the time from exec to an open control stream; 20 nodes
// started at once on two cores need 1.6 s.
const nodeStart = 20 * time.Second

const (
	// shortBackoff is that of deploy/node/node.yaml.
	shortBackoff = "{type: exponential, base: 2, factor: 6, max_delay: 2s, jitter: false}"
	// noBackoff leaves the line out, so that a node has its default.
	noBackoff = "none"
)

// nodeSpec says what a real node is configured with.
type nodeSpec struct {
	group, id    string
	port         int        // of the data plane; also announced as the external endpoint
	controlPlane string     // host:port of the southbound listener, or of what stands before it
	ca           string     // path of the certificate to verify it with; empty: plaintext
	relay        *relay     // nil for a node that needs none
	balancer     *balancer  // likewise
	peers        []nodeSpec // the other nodes of the group
	internal     bool       // announces no external endpoint
	external     string     // announced in place of the port, if it is set
	secret       string     // of its group; empty if nodes prove nothing
	sidecarDir   string     // of the sidecar that is its control plane, if that is one
	login        bool       // its data plane asks for a password
	unsigned     bool       // its data plane takes messages without a MAC
	release      int        // of SLIM: 2 or 3
	backoff      string     // of its controller client, in YAML; empty: that of deploy/node/node.yaml
	// mtls says that it dials with its sidecar's link key. That sidecar passes links from external to behindSidecar.
	mtls          bool
	behindSidecar string
}

// fullID is the id under which a control plane lists the node.
func (s nodeSpec) fullID() string { return s.group + "/" + s.id }

func (s nodeSpec) endpoint() string { return process.Loopback(s.port) }

// yaml renders the node's configuration file.
func (s nodeSpec) yaml() string {
	text := fmt.Sprintf(`tracing: {log_level: info}
services:
  slim/0:
    node_id: %s
    domain_name: %s
`, s.id, s.group)
	if s.secret != "" {
		text += fmt.Sprintf("    auth: {type: shared_secret, secret: %q}\n", s.secret)
	}
	text += fmt.Sprintf(`    dataplane:
      servers:
        - endpoint: %q
          tls: {insecure: true}
`, s.endpoint())
	if s.unsigned {
		text += "          require_header_mac: false\n"
	}
	if s.login {
		text += "          auth: {type: basic, username: app, password: secret}\n"
	}
	if !s.internal {
		text += fmt.Sprintf("          metadata: {external_endpoint: %q}\n", cmp.Or(s.external, s.endpoint()))
	}
	if s.behindSidecar != "" {
		text += fmt.Sprintf(`        - endpoint: %q
          tls: {insecure: true}
          metadata: {external_endpoint: %q, client_config: {tls: {insecure: false}}}
`, s.behindSidecar, s.external)
	}
	if s.sidecarDir != "" {
		text += fmt.Sprintf(`    controller:
      clients:
        - endpoint: "https://%s"
          tls: {ca_source: {type: file, path: "%[2]s/ca.pem"}, source: {type: file, cert: "%[2]s/node.pem", key: "%[2]s/node.key"}}
`, s.controlPlane, s.sidecarDir)
	} else if s.ca == "" {
		text += fmt.Sprintf(`    controller:
      clients:
        - endpoint: "http://%s"
          tls: {insecure: true}
`, s.controlPlane)
	} else {
		text += fmt.Sprintf(`    controller:
      clients:
        - endpoint: "https://%s"
          tls: {ca_source: {type: file, path: %q}}
          connect_timeout: 3s
          keepalive: {http2_keepalive: 5s, timeout: 3s, keep_alive_while_idle: true, tcp_keepalive: 10s}
`, s.controlPlane, s.ca)
	}
	if s.backoff != noBackoff {
		text += fmt.Sprintf("          backoff: %s\n", cmp.Or(s.backoff, shortBackoff))
	}
	if s.mtls {
		text += fmt.Sprintf(`      outbound_clients:
        - endpoint: ""
          tls: {ca_source: {type: file, path: "%[1]s/neighbours.pem"}, source: {type: file, cert: "%[1]s/link.pem", key: "%[1]s/link.key"}}
`, s.sidecarDir)
	}
	if len(s.peers) == 0 {
		return text
	}
	text += "    peers:\n      discovery:\n        type: static\n        peers:\n"
	for _, peer := range s.peers {
		text += fmt.Sprintf("          - {node_id: %s, endpoint: \"http://%s\", tls: {insecure: true}}\n", peer.id, peer.endpoint())
	}
	return text
}

// python returns the interpreter that has the bindings of a release of SLIM, 2 or 3.
func python(release int) string {
	if release == 2 {
		return filepath.Join("v2", "venv", "bin", "python")
	}
	return cmp.Or(*otherPython, filepath.Join("venv", "bin", "python"))
}

// node is a running real node.
type node struct {
	nodeSpec
	*process.Process
}

// startNode returns when the node's servers listen, which is before it is registered.
func startNode(t testing.TB, spec nodeSpec) *node {
	t.Helper()
	n := launchNode(t, spec)
	n.waitReady(t)
	return n
}

// launchNode starts a node and does not wait: several start at once.
func launchNode(t testing.TB, spec nodeSpec) *node {
	t.Helper()
	return launchNodeWith(t, spec, spec.yaml())
}

// launchNodeWith is launchNode for a node with a configuration file of its own.
func launchNodeWith(t testing.TB, spec nodeSpec, config string) *node {
	t.Helper()
	file := filepath.Join(t.TempDir(), "node.yaml")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	return &node{spec, process.Start(t, process.Spec{
		Name: fmt.Sprintf("%d.x node %s", spec.release, spec.fullID()),
		Path: python(spec.release),
		Args: []string{"-u", "slim_node.py", file},
		Env:  []string{"NO_COLOR=1"},
	})}
}

func (n *node) waitReady(t testing.TB) {
	t.Helper()
	n.WaitFor(t, "ready line", nodeStart, func(line process.Line) bool {
		return strings.HasPrefix(line.Text, "ready ")
	})
}
