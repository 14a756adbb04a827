package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	issuer "github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// askingForCertificates serves a healthy cluster with mutual TLS. flagsFor issues a certificate of a
// year's life with so much of it left.
func askingForCertificates(t *testing.T) (server string, flagsFor func(left time.Duration) string) {
	t.Helper()
	a := issuer.New(t)
	a.Issue(t, "server")
	pair, err := tls.LoadX509KeyPair(a.Path("server.pem"), a.Path("server.key"))
	if err != nil {
		t.Fatal(err)
	}
	s := &clusterServer{answer: func(int32) (*slimcppb.ClusterStatusResponse, error) {
		return threeReplicas(func(*slimcppb.ClusterStatusResponse) {}), nil
	}}
	security := &tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: a.Trust().RootCAs, ClientAuth: tls.RequireAndVerifyClientCert}
	return serve(t, s, grpc.Creds(credentials.NewTLS(security))), func(left time.Duration) string {
		a.IssueWith(t, "ada", func(leaf *x509.Certificate) {
			leaf.NotAfter = time.Now().Add(left)
			leaf.NotBefore = leaf.NotAfter.AddDate(-1, 0, 0)
		})
		return fmt.Sprintf(" --tls.ca_file %s --tls.cert_file %s --tls.key_file %s", a.CA(), a.Path("ada.pem"), a.Path("ada.key"))
	}
}

func TestStatusWarnsOfTheCallersCertificates(t *testing.T) {
	isolate(t)
	const day = 24 * time.Hour
	server, flagsFor := askingForCertificates(t)
	for _, line := range []string{"status --wait", "status -o json", "cluster status --wait", "cluster status -o json"} {
		for left, warns := range map[time.Duration]bool{31 * day: false, 29 * day: true} {
			if got := runLine(t, server, line+flagsFor(left), exit.Done).Stdout; strings.Contains(got, "your client certificate") != warns {
				t.Errorf("%s, %v before the end:\n%s", line, left, got)
			}
		}
	}
}

// Whether a client reads the server's alert or writes first is a matter of timing.
func TestCallerIsToldWhyItsCertificateIsRefused(t *testing.T) {
	isolate(t)
	server, flagsFor := askingForCertificates(t)
	for left, want := range map[time.Duration]string{-time.Hour: `your client certificate "CN=ada" expired on `, 9000 * time.Hour: "not valid before"} {
		flags := flagsFor(left)
		for range 10 {
			clitest.WantParts(t, runLine(t, server, "node list"+flags, exit.Failed).Stderr, want)
		}
	}
}

// The certificates of "config generate" end on the same day, and a replica without one closes its ports.
func TestEndedCertificateIsNamedWhileNoReplicaAnswers(t *testing.T) {
	isolate(t)
	_, flagsFor := askingForCertificates(t)
	closed, silent := process.Loopback(process.FreePort(t)), listen(t)
	defer silent.Close()
	for _, servers := range []string{closed, closed + "," + closed + "," + closed, silent.Addr().String()} {
		for left, times := range map[time.Duration]int{-time.Hour: 1, time.Hour: 0} {
			got := runLine(t, servers, "status --timeout 200ms"+flagsFor(left), exit.Failed).Stderr
			if strings.Count(got, `your client certificate "CN=ada" expired on `) != times {
				t.Errorf("%v before the end: %s", left, got)
			}
		}
	}
	clitest.WantParts(t, runLine(t, closed, "console --admin "+closed+flagsFor(-time.Hour), exit.Failed).Stderr, `"CN=ada" expired on `)
}

// convergedServer is a clusterServer whose fleet is as the test says.
type convergedServer struct {
	clusterServer
	fleet *slimcppb.ConvergenceResponse
}

func (s *convergedServer) Convergence(context.Context, *slimcppb.ConvergenceRequest) (*slimcppb.ConvergenceResponse, error) {
	return s.fleet, nil
}

func TestStatusShowsTheNotesOfAllReplicas(t *testing.T) {
	isolate(t)
	s := &convergedServer{}
	s.answer = func(int32) (*slimcppb.ClusterStatusResponse, error) {
		return threeReplicas(func(answer *slimcppb.ClusterStatusResponse) {
			answer.Findings = []*slimcppb.Finding{
				{Reason: slimcppb.Reason_REASON_REPLICA_NOTE, Subject: &slimcppb.Subject{Name: "cp-1-1"}, Cause: "cp-1-1: its own note"},
				{Reason: slimcppb.Reason_REASON_RESTART_WOULD_FAIL, Subject: &slimcppb.Subject{Name: "cp-3-1"}, Cause: "cp-3-1: a restart would fail"},
			}
		}), nil
	}
	own := []*slimcppb.Cause{{
		Reason: slimcppb.Reason_REASON_REPLICA_NOTE, Warning: true, Count: 1, Messages: []string{"cp-1-1: its own note"},
		Findings: []*slimcppb.Finding{{Reason: slimcppb.Reason_REASON_REPLICA_NOTE, Cause: "cp-1-1: its own note"}},
	}}
	server := serve(t, s)
	for name, fleet := range map[string]*slimcppb.ConvergenceResponse{
		"causes":    {Converged: true, Causes: own},
		"a summary": {Converged: true, Causes: own, Summary: &slimcppb.Summary{MessagesAtRisk: true, Causes: own}},
	} {
		s.fleet = fleet
		got := runLine(t, server, "status --strict=false", exit.Done).Stdout
		if strings.Count(got, "warning: cp-1: its own note") != 1 || strings.Count(got, "warning: cp-3: a restart would fail") != 1 ||
			!strings.Contains(got, "troubleshoot a-restart-would-fail") {
			t.Errorf("an answer with %s gives:\n%s", name, got)
		}
	}
}

func TestWaitingReplicaIsNotToldToInit(t *testing.T) {
	isolate(t)
	server := serve(t, &clusterServer{answer: func(int32) (*slimcppb.ClusterStatusResponse, error) {
		return &slimcppb.ClusterStatusResponse{ReplicaId: "cp-1-1", Waiting: new("cp-3:50053 does not answer"), Notes: []string{"a note"}}, nil
	}})
	got := runLine(t, server, "cluster status", exit.Done).Stdout
	if clitest.WantParts(t, got, "cp-3:50053 does not answer", "a note"); strings.Contains(got, "init") {
		t.Error(got)
	}
}
