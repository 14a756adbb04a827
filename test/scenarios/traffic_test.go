package scenarios_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The tests of this file count the lists and bytes that a site sends to the cluster (protocol H7).

// meteredSite is a node with a sidecar and two names. It dials a hub with 1,000 names, so its whole
// route list has some 250 KB.
type meteredSite struct {
	*world.World
	node *simulator.Node
	sent atomic.Int64
}

type meteredConn struct {
	net.Conn
	sent *atomic.Int64
}

func (c meteredConn) Write(p []byte) (int, error) {
	c.sent.Add(int64(len(p)))
	return c.Conn.Write(p)
}

func newMeteredSite(w *world.World) *meteredSite {
	s, hub := &meteredSite{World: w}, w.AddNode("hub", "n", world.WithSidecar)
	for i := range 1000 {
		hub.Announce(world.Name(fmt.Sprint(i)))
	}
	w.Start(hub)
	s.node = w.Join("site", "n", world.WithSidecar, world.NoExternal, func(options *simulator.NodeOptions) {
		options.Dialer = func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := w.Dial(ctx, address)
			return meteredConn{conn, &s.sent}, err
		}
	})
	s.node.Announce(world.Name("old"))
	s.node.Announce(world.Name("stays"))
	w.Settle()
	bubble.Pass(time.Minute)
	return s
}

func routeListsOf(w *world.World, node *simulator.Node) (lists int) {
	for _, push := range w.Taps.Pushes(node.ID()) {
		if push.Command == nil && !push.Connections {
			lists++
		}
	}
	return lists
}

// beatBytes bounds what a gateway sends each second for the heartbeat (protocol H8).
const beatBytes = 28

func (s *meteredSite) wantCost(t *testing.T, what string, lists int, maxBytes int64, change func()) {
	t.Helper()
	s.Taps.Record()
	s.sent.Store(0)
	began := time.Now()
	change()
	bubble.Pass(20 * time.Second)
	maxBytes += beatBytes * int64(time.Since(began)/time.Second)
	if read, sent := routeListsOf(s.World, s.node), s.sent.Load(); read != lists || sent > maxBytes {
		t.Errorf("%s costs %d route lists and %d bytes, want %d and at most %d", what, read, sent, lists, maxBytes)
	}
	s.Settle()
}

func TestTrafficOfOneChange(t *testing.T) {
	suite.Long(t)
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		s, name := newMeteredSite(w), world.Name("new")
		s.wantCost(t, "a name that begins", 0, 500, func() { s.node.Announce(name) })
		s.wantCost(t, "a name that ends", 0, 500, func() { s.node.Withdraw(name) })
		s.wantCost(t, "a name of another site", 0, 500, func() { w.Network.Node("hub/n").Announce(name) })
		w.Restart()
		w.Settle()
		bubble.Pass(time.Minute)
		s.wantCost(t, "a name that ends after a restart", 1, 2000, func() { s.node.Withdraw(world.Name("old")) })
	})
}

func TestTrafficOfAnIdleSite(t *testing.T) {
	suite.Long(t)
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		newMeteredSite(w).wantCost(t, "a round of ten sweeps", 1, 12_000, func() { bubble.Pass(580 * time.Second) })
	})
}

func TestTrafficOfAnElectionHasNoListForABurstThatWasRead(t *testing.T) {
	for since, want := range map[time.Duration]int{5 * time.Second: 1, 3 * time.Minute: 0} {
		world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
			node := w.Join("a", "n")
			bubble.Pass(3 * time.Minute)
			for i := range 70 {
				node.Announce(world.Name(fmt.Sprint(i)))
				bubble.Pass(time.Millisecond)
			}
			bubble.Pass(since)
			w.Resign()
			w.Taps.Record()
			w.Lead()
			bubble.Pass(50 * time.Second)
			if lists := routeListsOf(w, node); lists != want {
				t.Errorf("%v after a burst, a new leader reads %d route lists, want %d", since, lists, want)
			}
		})
	}
}
