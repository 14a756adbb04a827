//go:build spire

package spire_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// Real nodes of both releases and both trust domains register with three replicas whose
// certificates come from SPIRE. Then SPIRE replaces the SVIDs and the authorities, while an
// operator keeps making changes and asking the nodes.
func TestRealNodesThroughARotation(t *testing.T) {
	t.Parallel()
	own, other := federation(t)
	token(t, own) // the agents have the entries
	token(t, other)
	agent := fmt.Sprintf("{type: spire, socket_path: %q}", own.path("agent.sock"))
	members := make([]process.Member, 3)
	for i := range members {
		members[i] = process.Member{
			Name: fmt.Sprint("cp-", i+1), SouthboundTLS: "{source: " + agent + "}", YAML: "topology: {registration_auth: " + agent + "}",
			Section: fmt.Sprintf("autopilot: {stabilization_time: 300ms}, tls: {source: %s, client_ca: %[1]s, peer_identity: {mode: require, names: [%q]}}",
				agent, own.id("/slim-cp")),
		}
	}
	replicas := process.Form(t, binaries, members...)
	watcher, ids := observer.Dial(t, replicas[1].Northbound), []string{"own/v2", "other/v2", "own/v3", "other/v3"}
	for i, id := range ids {
		startNode(t, id, []*domain{own, other}[i%2], replicas[i%3])
	}
	watcher.WaitConnected(t, ids...)
	replicas[0].MustOperate(t, "link", "add", "own", "other")
	link := watcher.WaitLink(t, "own", "other").GetLinkId()
	startNode(t, "own/liar", other, replicas[0])
	replicas[0].WaitLog(t, "registration refused", "own/liar", "is not of trust domain")

	other.rotate(t, "jwt", own)
	authority, calls := own.rotate(t, "x509", other), 0
	for _, r := range replicas {
		serials := map[string]bool{} // of the new authority: its first SVID, and a renewed one
		for deadline := time.Now().Add(2 * time.Minute); len(serials) < 2; calls++ {
			r.MustOperate(t, "segment", "add", fmt.Sprint("s-", calls%10))
			if _, err := watcher.NodeConnections(t.Context(), ids[calls%len(ids)]); err != nil || time.Now().After(deadline) {
				t.Fatalf("%s has had %d SVIDs of the new authority: %v", r.Member.Name, len(serials), err)
			}
			if leaf := certificateOf(t, r.Southbound); hex.EncodeToString(leaf.AuthorityKeyId) == authority {
				serials[leaf.SerialNumber.String()] = true
			}
		}
	}
	t.Logf("%d changes and as many requests to nodes during the rotation", calls)
	for _, r := range replicas {
		if strings.Contains(r.Text(process.Stderr), "stream of a node ended") {
			t.Errorf("a stream ended on %s", r.Member.Name)
		}
	}
	if now := watcher.WaitLink(t, "own", "other").GetLinkId(); now != link {
		t.Errorf("link %s became %s", link, now)
	}

	// The first tokens have expired. Nodes come back with tokens of the new key.
	for _, r := range replicas {
		r.Stop(t)
		r.Start(t)
		r.WaitLog(t, "node registered")
	}
	watcher = observer.Dial(t, replicas[0].Northbound)
	for _, id := range ids {
		observer.Eventually(t, "an answer of "+id, func(ctx context.Context) error { _, err := watcher.NodeConnections(ctx, id); return err })
	}
}

func certificateOf(t *testing.T, address string) *x509.Certificate {
	t.Helper()
	conn, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0]
}

// startNode runs a real node with the agent of a domain: of SLIM 2 if it is called v2, else of 3.
func startNode(t *testing.T, id string, d *domain, on *process.Replica) {
	t.Helper()
	group, name, _ := strings.Cut(id, "/")
	file := filepath.Join(t.TempDir(), "node.yaml")
	write(t, file, fmt.Sprintf(`services:
  slim/0:
    node_id: %s
    domain_name: %s
    auth: {type: spire, socket_path: "unix://%s"}
    dataplane:
      servers: [{endpoint: %q, tls: {insecure: true}, metadata: {external_endpoint: %[4]q}}]
    controller:
      clients:
        - endpoint: "https://%s"
          tls: {ca_source: {type: spire, socket_path: "unix://%[3]s", trust_domains: [own]}}
`, name, group, d.path("agent.sock"), process.Loopback(process.FreePort(t)), strings.Replace(on.Southbound, "127.0.0.1", "localhost", 1)))
	spec := process.Spec{Name: id, Path: "../interop/venv/bin/python", Args: []string{"-u", "../interop/slim_node.py", file}, Env: []string{"NO_COLOR=1"}}
	if name == "v2" {
		spec.Path = "../interop/v2/venv/bin/python"
	}
	process.Start(t, spec)
}
