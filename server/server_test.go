package server

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// lone returns the options of a server with Unix sockets and further YAML.
func lone(t *testing.T, yaml string) Options {
	t.Helper()
	folder := t.TempDir()
	for _, side := range []string{"northbound", "southbound"} {
		if !strings.Contains(yaml, side) {
			yaml += fmt.Sprintf("\n%s: {endpoint: \"unix://%s\", tls: {insecure: true}}", side, filepath.Join(folder, side[:1]))
		}
	}
	file := filepath.Join(folder, "slim-cp.yaml")
	if err := os.WriteFile(file, []byte("admin: {enabled: false}\n"+yaml+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	settings, err := config.Load(t.Context(), file)
	if err != nil {
		t.Fatal(err)
	}
	return Options{Config: settings, Version: testVersion}
}

// A server that cannot go on says so, and why. One that was stopped has no error.
func TestServerEndsWhenItCannotGoOn(t *testing.T) {
	for name, test := range map[string]struct {
		fail func(s *Server) error
		want string // in the error; "": there is none, "*": any
	}{
		"a listener fails": {func(s *Server) error { return s.grpcServers.south[0].listener.Close() }, "southbound"},
		"the replica ends": {func(s *Server) error { return s.replica.Shutdown(t.Context()) }, "*"},
		"it is stopped":    {func(s *Server) error { return s.Stop(t.Context()) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := New(lone(t, ""))
			if err := s.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := s.Err(); err != nil {
				t.Errorf("it goes on: %v", err)
			}
			if err := test.fail(s); err != nil {
				t.Error(err)
			}
			select {
			case <-s.Done():
			case <-time.After(30 * time.Second):
				t.Error("it goes on")
			}
			if err := s.Err(); test.want != "*" && ((err != nil) != (test.want != "") || err != nil && !strings.Contains(err.Error(), test.want)) {
				t.Errorf("it ended with %v", err)
			}
			ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
			defer cancel()
			_ = s.Stop(ctx) // what has failed may fail again
		})
	}
}

// Who stops a server that is starting has not made a mistake.
func TestStopDuringTheStartIsNoError(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	yaml := fmt.Sprintf("cluster: {name: cp-1, data_dir: %q, endpoint: \"127.0.0.1:%d\", insecure: true}", t.TempDir(), process.FreePort(t))
	for name, yaml := range map[string]string{"alone": "", "of several": yaml} {
		if err := Run(ctx, lone(t, yaml)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A start that fails leaves nothing behind, so that the next one can succeed.
func TestFailedStartLeavesNothing(t *testing.T) {
	taken, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", process.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	options := lone(t, fmt.Sprintf("southbound: {endpoint: %q, tls: {insecure: true}}\ncluster: {name: cp-1, data_dir: %q, endpoint: \"127.0.0.1:%d\", insecure: true}",
		taken.Addr(), t.TempDir(), process.FreePort(t)))
	if err := New(options).Start(t.Context()); err == nil || !strings.Contains(err.Error(), "southbound") {
		t.Errorf("a listener cannot be had: %v", err)
	}
	if err := taken.Close(); err != nil {
		t.Fatal(err)
	}
	s := New(options)
	if err := s.Start(t.Context()); err != nil {
		t.Fatalf("the next start: %v", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	if err := s.Stop(ctx); err != nil {
		t.Error(err)
	}
}
