package server

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/slim-cp/slim-cp/northbound"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// wantNote checks the files as the next tick would, and that both kinds of status have a note, or none at all.
func (r *reloadable) wantNote(when, want string) {
	r.t.Helper()
	r.checkRestart(time.Now())
	cluster, err := r.operatorService.ClusterStatus(r.t.Context(), &slimcppb.ClusterStatusRequest{})
	if err != nil {
		r.t.Fatal(err)
	}
	fleet, err := r.operatorService.Convergence(northbound.Local(r.t.Context()), &slimcppb.ConvergenceRequest{})
	if err != nil {
		r.t.Fatal(err)
	}
	notes, warnings := strings.Join(cluster.GetNotes(), "\n"), strings.Join(fleet.GetWarnings(), "\n")
	if !strings.Contains(notes, want) || !strings.Contains(warnings, want) || want == "" && notes != "" || strings.Contains(notes, "hunter2") {
		r.t.Errorf("%s: the notes are %q and the warnings %q, want %q", when, notes, warnings, want)
	}
	if !cluster.GetReplicas()[0].GetHealthy() || fleet.GetSummary().GetMessagesAtRisk() {
		r.t.Errorf("%s: a verdict has changed: %v, %v", when, cluster, fleet)
	}
}

func TestStatusWarnsOfFilesThatWouldFailARestart(t *testing.T) {
	key := func(b byte) string { return base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{b}, 32)) }
	folder, north, south := t.TempDir(), fmt.Sprint(process.FreePort(t)), fmt.Sprint(process.FreePort(t))
	good := fmt.Sprintf(`admin: {enabled: false}
northbound: {endpoint: "127.0.0.1:%s", tls: {insecure: true}, auth: {type: basic, users: {ada: a, joe: j}}, %s}
southbound: {endpoint: "127.0.0.1:%s", tls: {insecure: true }}
database: {type: raft, path: %q}
encryption: {keys: [%q]}
topology: {registration_auth: {type: shared_secret, secrets: {berlin: %s}}}
`, north, joeReads, south, filepath.Join(folder, "data"), key(1), strings.Repeat("s", 40))
	r := startReloadable(t, good)
	until(t, "nodes are let in", r.Serving)
	r.wantNote("at first", "")
	for _, c := range []struct{ name, old, edited, want string }{
		{"another key", key(1), key(2), "lack the encryption key " + r.keyring.IDs()[0]},
		{"no key", "encryption:", "#", "lack the encryption key"},
		{"a second key", key(1), key(2) + `", "` + key(1), "only at a restart: encryption.keys"},
		{"a key file that is gone", key(1), "${file:" + filepath.Join(folder, "key-1") + "}", "a restart would fail at line 5 of "},
		{"a secret in the wrong place", "type: raft", "type: hunter2", "a restart would fail at line 4 of "},
		{"another data directory", "/data", "/other", "would not find the state"},
		{"an empty file", good, "", "a restart would fail at line 1 of "},
		{"all defaults", good, "{}", "would not find the state"},
		{"one port twice", "127.0.0.1:" + south, "0.0.0.0:" + north, "a restart would fail at "},
		{"a certificate that is missing", "insecure: true }", "source: {type: file, cert: /nowhere/a.pem, key: /nowhere/a.key}}", "/nowhere/a.pem"},
		{"other roles", joeReads, onlyAda, "grants other roles than the configuration file has: send SIGHUP"},
		{"roles on another port", ":" + north, ":1", "keeps its roles until a restart"},
		{"the first file again", "", "", ""},
	} {
		r.write(strings.Replace(good, c.old, c.edited, 1))
		r.wantNote(c.name, c.want)
	}
}

func TestStatusWarnsOfALostNameThatNodesDial(t *testing.T) {
	a := authority.New(t)
	south := fmt.Sprintf("127.0.0.1:%d", process.FreePort(t))
	r := startReloadable(t, fmt.Sprintf(`admin: {enabled: false}
northbound: {endpoint: "127.0.0.1:%d", tls: {insecure: true}}
southbound: {endpoint: %q, tls: {source: %s}}`, process.FreePort(t), south, a.Issue(t, "cp", "cp.test", "unused.test")))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	register := func(node, name string, checks bool) *grpc.ClientConn {
		security := a.Trust()
		security.ServerName, security.InsecureSkipVerify = name, !checks
		conn, err := grpc.NewClient(south, grpc.WithTransportCredentials(credentials.NewTLS(security)))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		stream, err := controllerpb.NewControllerServiceClient(conn).OpenControlChannel(ctx, grpc.WaitForReady(true))
		if err == nil {
			err = stream.Send(&controllerpb.ControlMessage{MessageId: "1", Payload: &controllerpb.ControlMessage_RegisterNodeRequest{
				RegisterNodeRequest: &controllerpb.RegisterNodeRequest{NodeId: node},
			}})
		}
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	until(t, "nodes are let in", r.Serving)
	byName := register("by-name", "cp.test", true)
	register("by-address", "", true)
	register("by-proxy", "any.test", false)
	until(t, "all nodes are registered", func() bool {
		return r.store.View().NodeCount() == 3 && len(r.dialledNames.hostsOfListener("southbound")) == 2
	})
	want := func(when, note string) {
		t.Helper()
		r.checkRestart(time.Now())
		if notes := r.certAndFileFindings(); len(notes) != min(len(note), 1) || !strings.Contains(fmt.Sprint(notes), note) {
			t.Errorf("%s: the notes are %q, want %q", when, notes, note)
		}
	}
	a.Issue(t, "cp", "cp.test")
	want("without a name that nobody dials", "")
	a.IssueWith(t, "cp", func(leaf *x509.Certificate) { leaf.DNSNames, leaf.IPAddresses = []string{"cp.test"}, []net.IP{} })
	want("without the address", "lacks the name 127.0.0.1, so node by-address could not connect again")
	a.Issue(t, "cp")
	want("without the name", "lacks the name cp.test, so node by-name could not connect again")

	_ = byName.Close()
	until(t, "the node is gone", func() bool { node, _ := r.store.View().Node("by-name"); return !node.Connected() })
	want("when the node stays out", "lacks the name cp.test")
	register("by-name", "", true)
	until(t, "the node is back", func() bool { return len(r.dialledNames.hostsOfListener("southbound")) == 1 })
	want("when the node dials the address", "")
}
