package server

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/network/admin"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// watched is a replica with an admin listener, run as "serve" does it.
type watched struct {
	*testing.T
	slimcppb.ClusterServiceClient
	stdout *printed
	admin  string
	folder string
	stop   func() error
}

// withAdmin runs a replica until the test ends, a member of a cluster if dataDir is given.
func withAdmin(t *testing.T, dataDir, yaml string) *watched {
	t.Helper()
	w := &watched{T: t, stdout: &printed{}, folder: t.TempDir()}
	w.admin = fmt.Sprintf("127.0.0.1:%d", process.FreePort(t))
	yaml += fmt.Sprintf("\nadmin: {endpoint: %q}\n", w.admin)
	if !strings.Contains(yaml, "southbound:") {
		yaml += fmt.Sprintf("southbound: {endpoint: \"unix://%s\", tls: {insecure: true}}\n", filepath.Join(w.folder, "s.sock"))
	}
	if dataDir != "" {
		yaml += fmt.Sprintf("cluster: {name: cp-1, data_dir: %q, endpoint: \"127.0.0.1:%d\", insecure: true}\n", dataDir, process.FreePort(t))
	}
	w.ClusterServiceClient, w.stop = startServing(t, w.stdout, w.folder, yaml)
	t.Cleanup(func() {
		if err := w.stop(); err != nil {
			t.Error(err)
		}
	})
	return w
}

// get returns what is answered; nothing, status 0, while nobody listens.
func (w *watched) get(path string) (status int, text string) {
	w.Helper()
	response, err := http.Get("http://" + w.admin + path)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		w.Fatal(err)
	}
	return response.StatusCode, string(body)
}

// wait polls until a probe has a status and a line.
func (w *watched) wait(path string, status int, line string) {
	w.Helper()
	for deadline := time.Now().Add(time.Minute); ; <-time.After(10 * time.Millisecond) {
		got, text := w.get(path)
		if got == status && strings.Contains("\n"+text, "\n"+line) {
			return
		}
		if time.Now().After(deadline) {
			w.Fatalf("%s: %d\n%s\nwant %d and %q", path, got, text, status, line)
		}
	}
}

func (w *watched) init() {
	w.Helper()
	w.stdout.wait(w.T, "\n")
	if _, err := w.Init(w.Context(), &slimcppb.InitRequest{}); err != nil {
		w.Fatal(err)
	}
}

// A replica is ready from when nodes are served until it is stopped, and alive all the
// time.
func TestProbesFollowTheLifeOfAReplica(t *testing.T) {
	w := withAdmin(t, t.TempDir(), "sessions: {shutdown_delay: 2s}")
	w.wait("/readyz", 503, "[-]member failed: this replica is not a member of a cluster\n")
	w.wait("/readyz", 503, "[-]caught-up failed: what the leader has is not applied yet\n")
	w.wait("/readyz", 503, "[-]southbound failed: the southbound listeners are not open yet\n")
	w.wait("/livez", 200, "ok")
	if status, text := w.get("/readyz?exclude=member&exclude=caught-up&exclude=southbound"); status != 200 {
		t.Errorf("the rest fails, too: %s", text)
	}
	w.wait("/readyz?include=vote", 503, "[-]vote failed: this replica does not vote yet\n")
	w.init()
	w.stdout.wait(t, startedLine)
	w.wait("/readyz", 200, "ok")
	w.wait("/readyz?include=vote", 200, "ok")
	w.wait("/readyz?verbose", 200, "[+]southbound ok\n")
	w.wait("/livez?verbose", 200, "[+]ping ok\n[+]replica ok\n[+]loop ok\nlivez check passed\n")
	ended := make(chan error, 1)
	go func() { ended <- w.stop() }()
	w.wait("/readyz", 503, "[-]shutdown failed: this replica")
	w.wait("/livez", 200, "ok")
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if status, _ := w.get("/livez"); status != 0 {
		t.Errorf("a replica that has ended answers: %d", status)
	}
}

// Before the state is read a replica lives, and no check asks what is not there yet.
func TestProbesBeforeTheStateIsRead(t *testing.T) {
	s := &Server{}
	for _, check := range s.livenessResults() {
		if check.Problem != "" {
			t.Errorf("%s: %s", check.Name, check.Problem)
		}
	}
	list := s.readinessResults()
	if len(list) != len(readinessChecks)+3 {
		t.Errorf("%d checks, want %d", len(list), len(readinessChecks)+3)
	}
	for _, check := range list {
		if (check.Problem == "") != (check.Name == "ping") {
			t.Errorf("%s: %q", check.Name, check.Problem)
		}
	}
}

// A process in which something is stuck is restarted by who probes it.
func TestLivenessOfAStuckProcess(t *testing.T) {
	g := &gate{listeners: &door{}, logger: hclog.NewNullLogger(), setReady: func(bool) {}, notReadyReason: func() string { return "" }, healthProblem: func() string { return "" }}
	if err := g.update(); err != nil {
		t.Fatal(err)
	}
	s := &Server{}
	s.gate.Store(g)
	loop := func() string {
		for _, check := range s.livenessResults() {
			if check.Name == "loop" {
				return check.Problem
			}
		}
		return "it is missing"
	}
	if problem := loop(); problem != "" {
		t.Error(problem)
	}
	g.updatedAt.Store(new(time.Now().Add(-time.Minute)))
	if problem := loop(); problem == "" {
		t.Error("it lives")
	}
	s.stopping.Store(true) // nobody looks any more
	if problem := loop(); problem != "" {
		t.Error(problem)
	}
}

// What takes a replica out of service is a check of its own, after a restart, too.
func TestReadinessOfAReplicaOutOfService(t *testing.T) {
	suite.Slow(t)
	for file, line := range map[string]string{
		"fenced":     "[-]fence failed: entries would be lost\n",
		"distrusted": "[-]corrupt failed: entries would be lost\n",
	} {
		t.Run(file, func(t *testing.T) {
			dir := t.TempDir()
			first := withAdmin(t, dir, "")
			first.init()
			first.stdout.wait(t, startedLine)
			if err := first.stop(); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, file), []byte("entries would be lost\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			again := withAdmin(t, dir, "")
			again.wait("/readyz", 503, line)
			again.wait("/livez", 200, "ok")
		})
	}
}

func TestReadinessWithoutACertificate(t *testing.T) {
	a := authority.New(t)
	source := a.IssueUntil(t, time.Now().Add(-time.Minute), "south")
	w := withAdmin(t, "", fmt.Sprintf("southbound: {endpoint: \"127.0.0.1:%d\", tls: {source: %s}}", process.FreePort(t), source))
	w.wait("/readyz", 503, "[-]certificates failed: no southbound listener has a valid certificate\n")
	w.wait("/readyz", 503, "[-]southbound failed: the southbound listeners are paused\n")
}

// An admin listener that was asked for and cannot be had keeps a replica from starting;
// the default one does not.
func TestAdminAddressInUse(t *testing.T) {
	taken, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", process.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	log := &lockedBuffer{}
	s := &Server{settings: config.Default(), logger: hclog.New(&hclog.LoggerOptions{Output: log})}
	s.settings.Admin.Endpoint.Address = taken.Addr().String()
	if err := s.listenAdmin(); err != nil || s.admin != nil {
		t.Errorf("the default endpoint: %v, %v", s.admin, err)
	}
	if text := log.String(); !strings.Contains(text, "[WARN]") || !strings.Contains(text, taken.Addr().String()) || !strings.Contains(text, "admin.endpoint") {
		t.Errorf("the log is %q", text)
	}
	s.settings.Admin.Named = true
	if err := s.listenAdmin(); err == nil || !strings.Contains(err.Error(), "admin.endpoint: ") {
		t.Errorf("a named endpoint: %v", err)
	}
	s.settings.Admin.Enabled = false
	if err := s.listenAdmin(); err != nil || s.admin != nil {
		t.Errorf("switched off: %v, %v", s.admin, err)
	}
}

// Names are what operators exclude and alert on: each is there once.
func TestCheckNames(t *testing.T) {
	s := &Server{}
	seen := map[string]bool{}
	for _, check := range append([]admin.Check{}, s.readinessResults()...) {
		if seen[check.Name] || strings.Trim(check.Name, "abcdefghijklmnopqrstuvwxyz-") != "" {
			t.Errorf("name %q", check.Name)
		}
		seen[check.Name] = true
	}
}
