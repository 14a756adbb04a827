package server

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/slim-cp/slim-cp/internal/config"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// printed is what a process printed so far.
type printed struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (p *printed) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.Write(text)
}

func (p *printed) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.String()
}

// wait polls until a text was printed.
func (p *printed) wait(t *testing.T, text string) {
	t.Helper()
	deadline := time.After(time.Minute)
	for !strings.Contains(p.String(), text) {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-deadline:
			t.Fatalf("no %q in %q", text, p.String())
		}
	}
}

const testVersion = "v0.0.0-test"

// startProcess runs a replica with Unix sockets and further YAML until the test ends,
// and returns a client of its operators' side.
func startProcess(t *testing.T, stdout *printed, yaml string) slimcppb.ClusterServiceClient {
	t.Helper()
	folder := t.TempDir()
	if !strings.Contains(yaml, "southbound:") {
		yaml = fmt.Sprintf("southbound: {endpoint: \"unix://%s\", tls: {insecure: true}}\n%s", filepath.Join(folder, "s.sock"), yaml)
	}
	if !strings.Contains(yaml, "admin:") {
		yaml = "admin: {enabled: false}\n" + yaml
	}
	client, stop := startServing(t, stdout, folder, yaml)
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
	return client
}

// startServing runs a replica with this YAML and a northbound Unix socket. stop ends it.
func startServing(t *testing.T, stdout *printed, folder, yaml string) (client slimcppb.ClusterServiceClient, stop func() error) {
	t.Helper()
	north, file := filepath.Join(folder, "n.sock"), filepath.Join(folder, "slim-cp.yaml")
	yaml = fmt.Sprintf("northbound: {endpoint: \"unix://%s\", tls: {insecure: true}}\n%s", north, yaml)
	if err := os.WriteFile(file, []byte(yaml), 0o600); err != nil {
		t.Fatal(err)
	}
	read := func() (*config.Config, error) { return config.Load(t.Context(), file) }
	settings, err := read()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- Run(ctx, Options{
			Config: settings, Reload: read, Version: testVersion, Logger: hclog.NewNullLogger(), Stdout: stdout, Stderr: io.Discard,
		})
	}()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	conn, err := grpc.NewClient("unix://"+north, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return slimcppb.NewClusterServiceClient(conn), stop
}

func startMember(t *testing.T, stdout *printed) slimcppb.ClusterServiceClient {
	t.Helper()
	return startProcess(t, stdout, fmt.Sprintf("cluster: {name: cp-1, data_dir: %q, endpoint: \"127.0.0.1:%d\", insecure: true}", t.TempDir(), process.FreePort(t)))
}

// TestStartedIsPrintedWhenNodesAreServed: scripts that wait for that line begin to use
// the replica when they see it.
func TestStartedIsPrintedWhenNodesAreServed(t *testing.T) {
	stdout := &printed{}
	client := startMember(t, stdout)
	stdout.wait(t, "\n")
	if got := stdout.String(); !strings.HasPrefix(got, "waiting: not a member of a cluster; ") || strings.Contains(got, "started") {
		t.Errorf("a replica that is no member prints %q", got)
	}
	if _, err := client.Init(t.Context(), &slimcppb.InitRequest{}); err != nil {
		t.Fatal(err)
	}
	stdout.wait(t, "\ncontrol plane started\n")
}

// The version is shown of every replica, of one without a cluster as well.
func TestEveryReplicaHasAVersion(t *testing.T) {
	for name, start := range map[string]func(*printed) slimcppb.ClusterServiceClient{
		"alone": func(stdout *printed) slimcppb.ClusterServiceClient { return startProcess(t, stdout, "") },
		"of several": func(stdout *printed) slimcppb.ClusterServiceClient {
			client := startMember(t, stdout)
			stdout.wait(t, "\n")
			if _, err := client.Init(t.Context(), &slimcppb.InitRequest{}); err != nil {
				t.Fatal(err)
			}
			return client
		},
	} {
		stdout := &printed{}
		client := start(stdout)
		stdout.wait(t, startedLine)
		status, err := client.ClusterStatus(t.Context(), &slimcppb.ClusterStatusRequest{})
		if err != nil || len(status.GetReplicas()) != 1 || status.GetReplicas()[0].GetVersion() != testVersion {
			t.Errorf("%s: %v, %v, want version %q", name, status, err, testVersion)
		}
	}
}
