package load_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/server"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// stopTimeout bounds the end of a replica.
const stopTimeout = 30 * time.Second

// replica is a control plane as slim-cp runs it, but in this process: its log on disk,
// and its nodes on a TCP port.
type replica struct {
	server.Parts
	server  *server.Server
	address string // of the southbound listener
	// The addresses of the other listeners.
	northbound, admin string
}

// startReplica starts a replica. The YAML says what is not in every one's file.
func startReplica(tb testing.TB, logger hclog.Logger, yaml string) *replica {
	tb.Helper()
	r := &replica{
		address: process.Loopback(process.FreePort(tb)), admin: process.Loopback(process.FreePort(tb)),
		northbound: "unix://" + filepath.Join(tb.TempDir(), "n.sock"),
	}
	file, err := config.Parse("load.yaml", fmt.Appendf(nil, `
northbound: {endpoint: %q, tls: {insecure: true}}
southbound: {endpoint: %q, tls: {insecure: true}}
admin: {endpoint: %q}
sessions: {shutdown_delay: 1ms}
%s`, r.northbound, r.address, r.admin, yaml))
	if err != nil {
		tb.Fatal(err)
	}
	r.server = server.New(server.Options{Config: file, Version: "load", Logger: logger})
	if err := r.server.Start(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	r.Parts = r.server.Parts()
	return r
}

// waitServing returns when the replica accepts nodes.
func (r *replica) waitServing(tb testing.TB) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(tb.Context(), testTimeout)
	defer cancel()
	waitFor(ctx, tb, "a replica that serves nodes", func() error {
		if !r.server.Serving() {
			return errors.New("its southbound listener is paused")
		}
		return nil
	})
}

// stop ends the replica. Its nodes must have ended before.
func (r *replica) stop(tb testing.TB) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(tb.Context()), stopTimeout)
	defer cancel()
	if err := r.server.Stop(ctx); err != nil {
		tb.Errorf("stop the replica: %v", err)
	}
}
