//go:build e2e

package upgrade_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

const (
	probeInterval = 50 * time.Millisecond
	probeTimeout  = 10 * time.Second
)

// window marks the periods in which something may fail. Its count is odd during one.
type window struct{ count atomic.Int64 }

func (w *window) begin() (end func()) {
	w.count.Add(1)
	return func() { w.count.Add(1) }
}

// observe returns a function that reports whether the time since overlaps a period.
func (w *window) observe() (overlaps func() bool) {
	then := w.count.Load()
	return func() bool { return then%2 == 1 || w.count.Load() != then }
}

// replica is a member of the cluster that is upgraded.
type replica struct {
	*process.Replica
	release release
	// stopping lasts from SIGTERM to the end of the process, restarting until
	// "cluster status --wait" lets the operator go on.
	stopping, restarting window
}

// repeat calls do until it fails, stop is called, or the test ends.
func repeat(t *testing.T, do func() error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ticks := time.Tick(probeInterval); ctx.Err() == nil; <-ticks {
			if err := do(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// watchReady fails the test if the replica takes no nodes outside of its own restart. One
// replica restarts at a time, so two of three always take nodes.
func (r *replica) watchReady(t *testing.T) {
	repeat(t, func() error {
		restarted := r.restarting.observe()
		if err := r.takesNodes(); err != nil && !restarted() && t.Context().Err() == nil {
			return fmt.Errorf("%s takes no nodes, and is not restarting: %w", r.Member.Name, err)
		}
		return nil
	})
}

func (r *replica) takesNodes() error {
	response, err := (&http.Client{Timeout: probeTimeout}).Get("http://" + r.Admin + "/readyz")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if text, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		return fmt.Errorf("/readyz: %s", text)
	}
	conn, err := net.DialTimeout("tcp", r.Southbound, probeTimeout)
	if err != nil {
		return err
	}
	return conn.Close()
}

// dial connects a node, and fails the test if its stream ends although the replica was not
// stopped. A simulated node closes the connection when its stream ends.
func (r *replica) dial(ctx context.Context, t *testing.T) (net.Conn, error) {
	stopped := r.stopping.observe()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", r.Southbound)
	if err != nil {
		return nil, err
	}
	return watchedConn{conn, sync.OnceFunc(func() {
		if !stopped() && t.Context().Err() == nil {
			t.Errorf("a node lost its stream to %s, which was not stopping", r.Member.Name)
		}
	})}, nil
}

type watchedConn struct {
	net.Conn
	closed func()
}

func (c watchedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}
