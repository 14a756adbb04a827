//go:build compat

package compat_test

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/slim-cp/slim-cp/cmd/cli/site"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/observer"
)

// An archive has these folders from schema 8 on. The first is laid out like generatedDir, and has a
// factsFile of its own. The second is a directory of "config generate --kubernetes".
const (
	twoHubsDir    = "two-hubs"
	kubernetesDir = "kubernetes"
)

// endedByRestore matches the marks that belong to a session, and the routes that they have decided.
var endedByRestore = regexp.MustCompile(`^(aside|goodbye|route) `)

// wantTwoHubs checks what 0.5.0 adds to a generated directory, to the state and to the files of sites.
func wantTwoHubs(t *testing.T, archive string, restores bool) {
	t.Helper()
	g := openGenerated(t, archive, twoHubsDir, restores, "alice")
	g.wantFactsAcrossUpgrade(t, restores, g.facts)
	if strings.Contains(read(t, filepath.Join(g.dir, replicaFolder), "slim-cp.yaml"), "strict_init") {
		t.Error("the replica has a key that all-replicas.yaml takes out")
	}
	g.wantRoles(t)
	g.wantInvitationWithoutFlags(t)
	hub := g.wantLinkKeys(t, "hub-a")
	g.wantTunnel(t, hub.External)
}

// wantFactsAcrossUpgrade compares a list with the stored one, before and after the upgrade is finalized.
func (g generated) wantFactsAcrossUpgrade(t *testing.T, restores bool, list func(*testing.T) []string) {
	t.Helper()
	wantFacts := func() {
		stored, got := strings.Split(read(t, g.dir, factsFile), "\n"), list(t)
		if restores {
			stored, got = slices.DeleteFunc(stored, endedByRestore.MatchString), slices.DeleteFunc(got, endedByRestore.MatchString)
		}
		wantListed(t, strings.Join(stored, "\n"), got)
	}
	wantFacts()
	g.mustOperate(t, "admin", "cluster", "finalize-upgrade")
	wantFacts()
}

// savedView reads a snapshot that the replica saves now, since no command shows all of the state.
func (g generated) savedView(t *testing.T) *fsm.View {
	t.Helper()
	path, store := filepath.Join(t.TempDir(), snapshotFile), fsm.New()
	g.mustOperate(t, "admin", "snapshot", "save", path)
	must.Succeed(t, store.Restore(strings.NewReader(read(t, "", path))))
	return store.View()
}

// facts lists the state, with the marks of nodes.
func (g generated) facts(t *testing.T) []string {
	t.Helper()
	lines := observedFacts(t, g.observe(t))
	// A restore may renumber the log, so only the presence of an index counts.
	for node := range g.savedView(t).Nodes() {
		if node.Drained() {
			lines = append(lines, fmt.Sprintf("drained %s index=%t", node.ID, node.DrainedIndex > 0))
		}
		if node.IsAside() {
			lines = append(lines, fmt.Sprintf("aside %s %s index=%t", node.ID, node.Aside.State, node.Aside.Index > 0))
		}
		if node.LastSession.Goodbye {
			lines = append(lines, "goodbye "+node.ID)
		}
	}
	slices.Sort(lines)
	return lines
}

// observe connects with the certificate of the administrator.
func (g generated) observe(t *testing.T) *observer.Observer {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(g.operatorFile("admin", "operator.pem"), g.operatorFile("admin", "operator.key"))
	must.Succeed(t, err)
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
	config.RootCAs.AppendCertsFromPEM([]byte(read(t, "", g.operatorFile("admin", "ca.pem"))))
	connection, err := grpc.NewClient("passthrough:///"+g.Northbound, grpc.WithTransportCredentials(credentials.NewTLS(config)))
	must.Succeed(t, err)
	t.Cleanup(func() { must.Succeed(t, connection.Close()) })
	return observer.New(connection)
}

// wantRoles knows that the inventory makes bob a reader, and all-replicas.yaml makes erin an operator.
func (g generated) wantRoles(t *testing.T) {
	t.Helper()
	for operator, role := range map[string]string{"admin": "admin", "bob": "reader", "erin": "operator"} {
		var printed struct{ Role string }
		must.Succeed(t, json.Unmarshal([]byte(g.mustOperate(t, operator, "whoami", "-o", "json")), &printed))
		if !strings.EqualFold(printed.Role, role) {
			t.Errorf("%s has the role %q, want %s", operator, printed.Role, role)
		}
	}
	if _, _, stderr := g.operate(t, "alice", "segment", "list"); !strings.Contains(stderr, "PERMISSION_DENIED") {
		t.Errorf("an operator who was removed is not refused: %q", stderr)
	}
}

// wantInvitationWithoutFlags shows that the stored invitations.yaml gives the address and the CA.
func (g generated) wantInvitationWithoutFlags(t *testing.T) {
	t.Helper()
	line, err := site.Decode(strings.TrimSpace(g.mustOperate(t, "admin", "group", "invite", "new")))
	must.Succeed(t, err)
	if !slices.Equal(line.GetAddresses(), []string{"localhost:50052"}) || len(line.GetAuthorities()) != 1 {
		t.Errorf("the invitation has the addresses %v and %d CAs", line.GetAddresses(), len(line.GetAuthorities()))
	}
}

// wantTunnel does what the node of the dialling site would: it asks the proxy in its file for the hub.
// A refusal will do, since the stored nodes hold the links. A sidecar without a tunnel speaks no HTTP.
func (g generated) wantTunnel(t *testing.T, hub string) {
	t.Helper()
	proxy := regexp.MustCompile(`proxy: \{url: "http://(\S+)"`).FindStringSubmatch(read(t, filepath.Join(g.dir, diallingSite), "node.yaml"))[1]
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", proxy)
	must.Succeed(t, err)
	defer conn.Close()
	must.Succeed(t, conn.SetDeadline(time.Now().Add(commandTime)))
	_, err = fmt.Fprintf(conn, "CONNECT %s HTTP/1.1\r\nHost: %[1]s\r\n\r\n", hub)
	must.Succeed(t, err)
	if answer, err := bufio.NewReader(conn).ReadString('\n'); !strings.HasPrefix(answer, "HTTP/1.1 ") {
		t.Errorf("the sidecar is no proxy for its node: %q, %v", answer, err)
	}
}

// wantKubernetes renews the directory without its flags. The Secret must get the new certificates, with
// the old CAs and key.
func wantKubernetes(t *testing.T, dir string) {
	t.Helper()
	wantRenewed(t, dir)
	var secret struct{ Data map[string]string }
	must.Succeed(t, yaml.Unmarshal([]byte(read(t, dir, "secret.yaml")), &secret))
	for _, name := range []string{
		"key-1", "operator-ca.pem", "cluster-ca.pem",
		"replicas/pods/server.pem", "replicas/pods/server.key", "replicas/pods/cluster.pem", "replicas/pods/cluster.key",
	} {
		if secret.Data[filepath.Base(name)] != base64.StdEncoding.EncodeToString([]byte(read(t, dir, name))) {
			t.Errorf("the Secret lacks %s", name)
		}
	}
}
