//go:build e2e

package e2e_test

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/types/known/emptypb"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// The certificates of all ports are replaced, then their authority, by the steps of
// docs/rotate.md. No stream ends.
func TestRotationOfCertificates(t *testing.T) {
	old, next, folder := authority.New(t), authority.New(t), t.TempDir()
	path := func(name string) string { return filepath.Join(folder, name) }
	install := func(name string, files ...string) {
		var content []byte
		for _, file := range files {
			part, _ := os.ReadFile(file)
			content = append(content, part...)
		}
		if err := os.WriteFile(path(name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	expires := time.Now().Add(30 * time.Minute).Truncate(time.Second) // tells the certificates apart
	issue := func(by *authority.Authority) {
		expires = expires.Add(time.Minute)
		by.IssueUntil(t, expires, "leaf")
		install("leaf.pem", by.Path("leaf.pem"))
		install("leaf.key", by.Path("leaf.key"))
	}
	install("ca.pem", old.CA())
	issue(old)
	process.OperateWith(t, path("ca.pem"), path("leaf.pem"), path("leaf.key"))
	mutual := fmt.Sprintf("{source: {type: file, cert: %q, key: %q}, client_ca: {type: file, path: %q}}", path("leaf.pem"), path("leaf.key"), path("ca.pem"))
	members := make([]process.Member, 3)
	for i := range members {
		members[i] = process.Member{Name: fmt.Sprint("cp-", i+1), TLS: mutual, Section: "autopilot: {stabilization_time: 300ms}, tls: " + mutual}
	}
	replicas, ended := process.Form(t, binaries, members...), make(chan error, 6)
	for _, r := range replicas {
		openStreams(t, r, old.Client(t, "leaf"), ended)
	}

	for _, step := range []struct {
		issuer  *authority.Authority
		trusted []string
	}{{old, []string{old.CA()}}, {old, []string{old.CA(), next.CA()}}, {next, []string{old.CA(), next.CA()}}, {next, []string{next.CA()}}} {
		install("ca.pem", step.trusted...)
		issue(step.issuer)
		began := time.Now()
		for _, r := range replicas {
			r.Signal(t, syscall.SIGHUP)
			wantCertificate(t, r, step.issuer.Client(t, "leaf"), expires)
			r.MustOperate(t, "segment", "add", "s")
		}
		if took := time.Since(began); took > 8*time.Second {
			t.Errorf("SIGHUP took %v, as long as the periodic reload", took)
		}
	}
	if len(ended) > 0 {
		t.Errorf("a stream ended: %v", <-ended)
	}
	if code, _, _ := replicas[0].Operate(t, "node", "list", "--tls.cert_file", old.Path("leaf.pem"), "--tls.key_file", old.Path("leaf.key")); code != 1 {
		t.Errorf("with a certificate of the old authority: exit code %d", code)
	}
	replicas[2].Kill(t) // the others connect to it anew
	replicas[2].Start(t)
	if table := replicas[0].MustOperate(t, "cluster", "status", "--wait"); !containsAll(table, []string{"CERTIFICATE", "lacks the name"}) {
		t.Errorf("the status does not show that the certificate names no replica:\n%s", table)
	}

	// A certificate that is about to expire shows in the metrics.
	before, _ := scrape.GetTLS(t, replicas[0].Admin, next.Client(t, "leaf"))
	expires = expires.Add(-20 * time.Minute)
	issue(next)
	replicas[0].Signal(t, syscall.SIGHUP)
	wantCertificate(t, replicas[0], next.Client(t, "leaf"), expires)
	after, _ := scrape.GetTLS(t, replicas[0].Admin, next.Client(t, "leaf"))
	scrape.WantFall(t, `slimcp_tls_certificate_expiry_timestamp_seconds{listener="cluster"}`, before, after)
}

// openStreams opens one of an operator and one of a node, and says when they end.
func openStreams(t *testing.T, r *process.Replica, settings *tls.Config, ended chan<- error) {
	t.Helper()
	dial := func(address string) *grpc.ClientConn {
		conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(credentials.NewTLS(settings)))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	r.WaitStdout(t, process.StartedLine, commandTime)
	health, err := grpc_health_v1.NewHealthClient(dial(r.Northbound)).Watch(t.Context(), &grpc_health_v1.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	node, err := controllerpb.NewControllerServiceClient(dial(r.Southbound)).OpenControlChannel(t.Context())
	if err == nil {
		err = node.Send(registration("a", r.Member.Name))
	}
	if err != nil {
		t.Fatal(err)
	}
	awaitRegistration(t, node)
	for _, stream := range []grpc.ClientStream{health, node} {
		go func() {
			var err error
			for err == nil {
				err = stream.RecvMsg(&emptypb.Empty{})
			}
			ended <- err
		}()
	}
}

// wantCertificate waits until each port and its metric show the certificate that expires then.
func wantCertificate(t *testing.T, r *process.Replica, client *tls.Config, expires time.Time) {
	t.Helper()
	for listener, address := range map[string]string{"northbound[0]": r.Northbound, "southbound[0]": r.Southbound, "cluster": r.Cluster} {
		eventually(t, "the new certificate of "+listener, func() bool {
			conn, err := tls.Dial("tcp", address, client)
			if err != nil {
				return false
			}
			defer conn.Close()
			metrics, _ := scrape.GetTLS(t, r.Admin, client)
			return conn.ConnectionState().PeerCertificates[0].NotAfter.Equal(expires) &&
				metrics.Series[fmt.Sprintf("slimcp_tls_certificate_expiry_timestamp_seconds{listener=%q}", listener)] == float64(expires.Unix())
		})
	}
}
