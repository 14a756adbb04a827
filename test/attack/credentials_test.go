//go:build e2e

package attack_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

const (
	forRaft  = slimcppb.ConnectionKind_CONNECTION_KIND_RAFT
	forCalls = slimcppb.ConnectionKind_CONNECTION_KIND_RPC
)

// hardened is a cluster with mutual TLS on all ports, bound names, and roles.
type hardened struct {
	*victim
	ca       *authority.Authority
	replicas []*process.Replica
}

func TestAttacksWithWrongCredentials(t *testing.T) {
	h := &hardened{ca: authority.New(t)}
	for _, name := range []string{"admin", "operator", "reader", "nobody"} {
		h.ca.Issue(t, name, name)
	}
	process.OperateWith(t, h.ca.CA(), h.ca.Path("admin.pem"), h.ca.Path("admin.key"))
	h.replicas = process.Form(t, binaries, h.member(t, "cp-1"), h.member(t, "cp-2"), h.member(t, "cp-3"))
	h.victim = newVictim(t, h.replicas, h.ca.Client(t, "nobody"))
	h.reader = h.ca.Client(t, "reader")
	t.Run("certificates", h.certificates)
	t.Run("roles", h.roles)
	for _, to := range []port{h.north, h.south, h.cluster} {
		to.greeting = "\x16\x03\x01\x3f\xff\x01\x00\x3f\xfb" + strings.Repeat("\x03", 100)
		h.attack(t, "slow TLS handshakes", to, 1000, drips)
	}
	t.Run("replicas", h.falseReplicas)
}

func (h *hardened) member(t *testing.T, name string) process.Member {
	mutual := fmt.Sprintf("source: %s, client_ca: {type: file, path: %q}", h.ca.Issue(t, name, name), h.ca.CA())
	return process.Member{
		Name: name, YAML: mesh, SouthboundTLS: "{" + mutual + "}",
		TLS:     "{" + mutual + "}, roles: {admin: {names: [admin]}, operator: {names: [operator]}, reader: {names: [reader]}}",
		Section: "tls: {" + mutual + ", peer_identity: {mode: require}}, autopilot: {stabilization_time: 300ms}",
	}
}

func dialTLS(t *testing.T, from net.IP, address string, settings *tls.Config) (net.Conn, error) {
	conn, err := tls.DialWithDialer(&net.Dialer{LocalAddr: &net.TCPAddr{IP: from}, Timeout: serveLimit}, "tcp", address, settings)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn, conn.SetDeadline(time.Now().Add(serveLimit))
}

// Each port refuses a bad certificate, and both sides learn why.
func (h *hardened) certificates(t *testing.T) {
	issue := func(by *authority.Authority, change func(*x509.Certificate)) *tls.Config {
		by.IssueWith(t, "bad", change)
		client := by.Client(t, "bad")
		client.RootCAs = h.ca.Trust().RootCAs
		return client
	}
	elsewhere := h.ca.Client(t, "admin")
	elsewhere.ServerName = "another.example"
	for i, c := range []struct {
		name           string
		settings       *tls.Config
		client, server string
	}{
		{"none", h.ca.Trust(), "certificate required", "didn't provide a certificate"},
		{"another authority", issue(authority.New(t), func(*x509.Certificate) {}), "unknown certificate authority", "unknown authority"},
		{"expired", issue(h.ca, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }), "expired certificate", "is after"},
		{"not yet valid", issue(h.ca, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(30 * time.Minute) }), "expired certificate", "is before"},
		{"wrong usage", issue(h.ca, func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }), "bad certificate", "key usage"},
		{"wrong name of the server", elsewhere, "not another.example", "bad certificate"},
	} {
		for j, to := range []port{h.north, h.south, h.cluster} {
			t.Run(to.name+"/"+c.name, func(t *testing.T) {
				from := net.IPv4(127, 1, byte(i), byte(j+1))
				conn, err := dialTLS(t, from, to.address, c.settings)
				if err == nil {
					_, err = conn.Read(make([]byte, 1))
				}
				if err == nil || !strings.Contains(err.Error(), c.client) {
					t.Errorf("the client is told: %v", err)
				}
				h.WaitLog(t, "TLS handshake failed", from.String(), c.server)
			})
		}
	}
}

// Every call of the role admin, as every role. The request is malformed, so a call that is
// let in changes nothing.
func (h *hardened) roles(t *testing.T) {
	denied := 0
	for _, role := range []string{"nobody", "reader", "operator", "admin"} {
		conn, err := grpc.NewClient("passthrough:///"+h.Northbound, grpc.WithTransportCredentials(credentials.NewTLS(h.ca.Client(t, role))))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		for _, method := range adminCalls(t) {
			service := slimcppb.ClusterService_ServiceDesc.ServiceName
			for _, file := range []protoreflect.FileDescriptor{
				slimcppb.File_proto_slimcp_v1_monitor_proto, slimcppb.File_proto_slimcp_v1_site_proto, slimcppb.File_proto_slimcp_v1_change_proto,
			} {
				if other := file.Services().Get(0); other.Methods().ByName(protoreflect.Name(method)) != nil {
					service = string(other.FullName())
				}
			}
			stream, err := open(t.Context(), conn, "/"+service+"/"+method, []byte{0xff})
			if err == nil {
				err = stream.RecvMsg(nil)
			}
			want := "unmarshal"
			if role != "admin" {
				want = "PermissionDenied desc = " + method + " requires the role admin"
				denied++
			}
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s as %s: %v", method, role, err)
			}
		}
	}
	observer.Eventually(t, "a line for each denial", func(context.Context) error {
		text, _ := os.ReadFile(filepath.Join(h.Member.DataDir, "denials.log"))
		if lines := strings.Count(string(text), "proof=certificate"); lines != denied {
			return fmt.Errorf("%d of %d", lines, denied)
		}
		return nil
	})
}

// adminCalls returns those that the documentation reserves for the role.
func adminCalls(t *testing.T) []string {
	t.Helper()
	page, err := os.ReadFile("../../docs/security.md")
	row := regexp.MustCompile("(?m)^\\| `admin` \\|.*\\| `(.*)` \\|$").FindSubmatch(page)
	if row == nil {
		t.Fatalf("no row for the role admin: %v", err)
	}
	return strings.Split(string(row[1]), "`, `")
}

// A good certificate of the authority does not make a member.
func (h *hardened) falseReplicas(t *testing.T) {
	first, third := h.replicas[0].Status(t), h.replicas[2].Status(t)
	cluster, member, removed := first.GetClusterId(), first.GetReplicaId(), third.GetReplicaId()
	h.MustOperate(t, "cluster", "remove", "cp-3")
	h.MustOperate(t, "node", "list") // it has applied the removal
	for _, c := range []struct {
		name, certificate, cluster, id string
		want                           slimcppb.Refusal // none: no answer at all
	}{
		{"wrong cluster id", "nobody", "wrong", "nobody-00000001", slimcppb.Refusal_REFUSAL_NONE},
		{"guessed cluster id", "nobody", cluster, "nobody-00000001", slimcppb.Refusal_REFUSAL_UNPROVEN},
		{"wrong name", "nobody", cluster, member, slimcppb.Refusal_REFUSAL_CERTIFICATE},
		{"stolen certificate", "cp-1", cluster, member, slimcppb.Refusal_REFUSAL_UNPROVEN},
		{"removed member", "cp-3", cluster, removed, slimcppb.Refusal_REFUSAL_REMOVED},
		{"removed member with a new id", "cp-3", cluster, "cp-3-00000001", slimcppb.Refusal_REFUSAL_UNPROVEN},
	} {
		t.Run(c.name, func(t *testing.T) {
			conn, err := dialTLS(t, nil, h.Cluster, h.ca.Client(t, c.certificate))
			if err != nil {
				t.Fatal(err)
			}
			answer, err := greet(conn, &slimcppb.Hello{Kind: forRaft, ClusterId: c.cluster, ReplicaId: c.id, Boots: 99})
			if answer.GetRefusal() != c.want || err == nil && answer.GetReason() == "" {
				t.Errorf("%v, %v", answer, err)
			}
		})
	}
	h.WaitLog(t, "refused a connection", "has to hold one of the names cp-1")
	again := process.StartMember(t, binaries, h.member(t, "cp-3"))
	if code, _, stderr := again.Operate(t, "cluster", "join", h.Cluster); code == 0 || !strings.Contains(stderr, "cluster allow cp-3") {
		t.Errorf("a removed name joins: %s", stderr)
	}
	h.MustOperate(t, "cluster", "allow", "cp-3")
	again.MustOperate(t, "cluster", "join", h.Cluster)
}

func TestAttacksWithTokens(t *testing.T) {
	const secret = "the secret of group a, long enough"
	replicas := process.FormCluster(t, binaries, 2, fmt.Sprintf("topology: {registration_auth: {type: shared_secret, secrets: {a: %q, b: %[1]q}}}", secret))
	sign := func(secret string, age time.Duration) string {
		token, err := auth.SignToken([]byte(secret), "a", "n", time.Now().Add(-age))
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	try := func(r *process.Replica, group, node, token string) error {
		r.WaitStdout(t, process.StartedLine, serveLimit)
		_, err := register(t.Context(), port{address: r.Southbound}.dial(t.Context(), 0), registration(group, node, token))
		return err
	}
	used := sign(secret, 0)
	if err := try(replicas[0], "a", "n", used); err != nil {
		t.Fatal(err)
	}
	for name, err := range map[string]error{
		"none":                        try(replicas[1], "a", "n", ""),
		"replayed":                    try(replicas[0], "a", "n", used),
		"replayed at another replica": try(replicas[1], "a", "n", used),
		"replayed with padding":       try(replicas[1], "a", "n", used+"\n"),
		"of another node":             try(replicas[1], "a", "m", sign(secret, 0)),
		"altered to another group":    try(replicas[1], "b", "n", "b"+sign(secret, 0)[1:]),
		"of another secret":           try(replicas[1], "a", "n", sign(secret+"!", 0)),
		"expired":                     try(replicas[1], "a", "n", sign(secret, 2*time.Hour)),
	} {
		if status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: %v", name, err)
		}
	}
}
