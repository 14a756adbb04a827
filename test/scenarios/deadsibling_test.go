package scenarios_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func asPod(options *simulator.NodeOptions) { options.NoPeerKeepalive = true }

// podsAndNames makes two pods of group a, and a group b with twenty further names. The group
// that is named dials.
func podsAndNames(s *sites, dialling string) (b *simulator.Node, names []string) {
	role := func(group string) func(*simulator.NodeOptions) {
		if group == dialling {
			return world.NoExternal
		}
		return withServerKeepalive
	}
	s.add("a", "n1", asPod, role("a"))
	s.add("a", "n2", asPod, role("a"))
	b = s.add("b", "n", role("b"))
	for i := range 20 {
		names = append(names, fmt.Sprint("name", i))
		b.Announce(world.Name(names[i]))
	}
	s.Settle()
	bubble.Pass(30 * time.Second) // a new leader takes nobody for silent
	return b, names
}

// failOver cuts the power of group a's gateway, and returns its sibling when the stream has ended.
func failOver(s *sites) (sibling string) {
	gateway := s.gateway("a", "b")
	sibling = s.other(gateway)
	gateway.PowerOff()
	for range 200 {
		if bubble.Pass(100 * time.Millisecond); !s.Record(gateway.ID()).Connected() {
			return sibling
		}
	}
	s.t.Fatal("the stream of a node without power does not end")
	return ""
}

func (s *sites) wantShare(want float64, from string, names []string) {
	s.t.Helper()
	for _, name := range names {
		if share := s.Network.Share(from, world.Name(name)); share != want {
			s.t.Fatalf("%.0f %% of the messages from %s to %s arrive, not %.0f %%", 100*share, from, name, 100*want)
		}
	}
}

func TestRoutesWaitOnceForADeadPod(t *testing.T) {
	suite.Long(t)
	for _, dialling := range []string{"a", "b"} {
		t.Run(dialling+" dials", func(t *testing.T) {
			onBothKinds(t, []string{"a~b"}, func(t *testing.T, s *sites) {
				b, names := podsAndNames(s, dialling)
				sibling := failOver(s)
				s.neverSilent(5*time.Second, sibling)
				s.wantShare(1, sibling, names)

				for _, name := range names[:10] {
					b.Withdraw(world.Name(name))
				}
				s.neverSilent(15*time.Second, sibling)
				s.wantShare(1, sibling, names[10:])
				link := s.Link("a", "b").ID
				s.Settle() // which finds a route that was left, or set twice
				if bubble.Pass(time.Minute); s.Link("a", "b").ID != link {
					t.Error("a deleted route was taken for undeletable")
				}
			})
		})
	}
}

func TestFirstCommandSetsNoRoutesBesideADeadPod(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(_ *testing.T, s *sites) {
		_, names := podsAndNames(s, "a")
		sibling := failOver(s)
		bubble.Pass(10 * time.Second)
		s.Network.Node(sibling).CloseStream()
		s.neverSilent(2*time.Second, sibling)
		s.wantShare(1, sibling, names)
	})
}

// The node has forgotten the routes that it had before, and would set them a second time.
func TestFullStateForRoutesRepeatsNoForgottenRoute(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(_ *testing.T, s *sites) {
		b, names := podsAndNames(s, "b")
		gateway := s.gateway("a", "b")
		s.reconnect(gateway)
		s.Network.Node(s.other(gateway)).PowerOff()
		bubble.Pass(20 * time.Second)
		more := []string{"x", "y", "z", "zz"}
		for _, name := range more {
			b.Announce(world.Name(name))
		}
		s.neverSilent(6*time.Second, gateway.ID())
		s.wantShare(1, gateway.ID(), append(more, names...))
		s.Settle()
	})
}

func TestDeltasAreTheRuleAgainLongAfterASiblingHasLeft(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		b, _ := podsAndNames(s, "a")
		sibling := failOver(s)
		bubble.Pass(20 * time.Minute)
		s.Taps.Record()
		for i := range 10 {
			b.Announce(world.Name(fmt.Sprint("late", i)))
		}
		s.Settle()
		if commands := s.Taps.Commands(sibling); len(commands) == 0 || slices.ContainsFunc(commands, (*controllerpb.ConfigurationCommand).GetReconcile) {
			t.Errorf("the commands are %v", commands)
		}
	})
}

// A sibling that was stopped in good order has closed its connection, and holds nothing up.
func TestOneQuickFullStateShowsThatNoPeerIsDead(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		b, _ := podsAndNames(s, "a")
		gateway := s.gateway("a", "b")
		sibling := s.Network.Node(s.other(gateway))
		fullStates := func(round string) int {
			s.Taps.Record()
			for i := range 30 {
				if b.Announce(world.Name(fmt.Sprint(round, i))); i%10 == 9 {
					bubble.Pass(15 * time.Second)
				}
			}
			return len(slices.DeleteFunc(s.Taps.Commands(gateway.ID()), func(c *controllerpb.ConfigurationCommand) bool { return !c.GetReconcile() }))
		}
		sibling.Kill()
		bubble.Pass(time.Minute)
		if count := fullStates("stopped"); count != 1 {
			t.Errorf("%d full states after a sibling has stopped", count)
		}
		s.Start(sibling)
		bubble.Pass(time.Minute)
		sibling.PowerOff()
		bubble.Pass(20 * time.Second)
		if count := fullStates("dead"); count < 3 {
			t.Errorf("%d full states for three changes beside a dead sibling", count)
		}
	})
}

func TestASlowDeltaShowsThatASiblingWithoutAStreamHasDied(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		var cut atomic.Bool
		s.changes = append(s.changes, func(options *simulator.NodeOptions) {
			options.Dialer = func(ctx context.Context, address string) (net.Conn, error) {
				if cut.Load() {
					return nil, net.ErrClosed
				}
				return s.Dial(ctx, address)
			}
		})
		b, _ := podsAndNames(s, "a")
		gateway := s.gateway("a", "b")
		sibling := s.Network.Node(s.other(gateway))
		asFullState := func(round string) bool {
			s.Taps.Record()
			for i := range 10 {
				b.Announce(world.Name(fmt.Sprint(round, i)))
			}
			bubble.Pass(15 * time.Second)
			return slices.ContainsFunc(s.Taps.Commands(gateway.ID()), (*controllerpb.ConfigurationCommand).GetReconcile)
		}
		cut.Store(true)
		sibling.CloseStream()
		bubble.Pass(time.Minute)
		if !asFullState("first") || asFullState("alive") {
			t.Fatal("not just the first change beside a living sibling is a full state")
		}
		sibling.PowerOff()
		b.Announce(world.Name("slow"))
		if bubble.Pass(15 * time.Second); !asFullState("dead") {
			t.Error("each route waits for the dead sibling")
		}
	})
}
