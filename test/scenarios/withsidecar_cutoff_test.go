package scenarios_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The tests of this file are about what operators do while a held node is cut off.

func TestPingTakesNoLinkFromACutOffGateway(t *testing.T) {
	withHold(t, world.Options{}, func(_ *testing.T, s *sites, a, b *simulator.Node) {
		s.add("b", "sibling")
		s.Settle()
		s.steady(func() {
			s.Isolate(b, true)
			pass(time.Minute)
			a.Announce(fsm.Name{C0: "a", C1: "slim-cp", C2: "ping", ID: note.NewPingID()}.Wire())
			pass(30 * time.Second)
			s.Isolate(b, false)
		}, "a/n", "b/n")
	})
}

func TestRouteToAnEvictedSiteThatCannotBeDeletedIsReported(t *testing.T) {
	withHold(t, world.Options{}, func(t *testing.T, s *sites, a, b *simulator.Node) {
		s.KillSidecar(b)
		s.StartSidecar(b)
		pass(time.Minute)
		s.Isolate(a, true)
		pass(time.Minute)
		s.Apply(&slimcppb.Command{Payload: &slimcppb.Command_Evict{Evict: &slimcppb.Evict{Group: "a"}}})
		for _, wait := range []time.Duration{5 * time.Second, 15 * time.Minute} { // The link's record is purged in between.
			pass(wait)
			if err := s.arrive("a/n", "b/n"); err != nil || len(s.Record("b/n").StaleLinks) != 1 {
				t.Errorf("after %v: stale links %v, messages: %v", wait, s.Record("b/n").StaleLinks, err)
			}
			s.Resign()
			s.Lead()
		}
		if pass(time.Minute); len(s.Record("b/n").StaleLinks) != 1 {
			t.Error("a new leader has dropped the finding")
		}
		s.Isolate(a, false)
		if pass(time.Minute); len(s.Record("b/n").StaleLinks) != 0 {
			t.Error("the finding outlasts the connection")
		}
	})
}

func TestRestoreThatWouldStopACutOffSiteNeedsForce(t *testing.T) {
	suite.Long(t)
	for name, change := range map[string]func(*sites, *simulator.Node){
		"a newer name":   func(_ *sites, a *simulator.Node) { a.Announce(world.Name("newer")) },
		"another's name": func(_ *sites, a *simulator.Node) { a.Announce(world.Name("b/n")) },
		"a newer link": func(s *sites, _ *simulator.Node) {
			s.SetTopology(world.Segment("all", "a~b", "a~c"))
			s.add("c", "n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHold(t, world.Options{}, func(t *testing.T, s *sites, a, _ *simulator.Node) {
				saved := s.Save()
				restore := func(force bool) error {
					_, err := fsm.RewriteSnapshot(io.Discard, bytes.NewReader(saved), s.View(), fsm.RestoreOptions{Now: time.Now(), Force: force})
					return err
				}
				change(s, a)
				if s.Settle(); errors.Is(restore(false), fsm.ErrCutOff) {
					t.Error("refused for a node that is connected")
				}
				s.Isolate(a, true)
				pass(time.Minute)
				if err := restore(false); !errors.Is(err, fsm.ErrCutOff) || !strings.Contains(err.Error(), "a/n") || restore(true) != nil {
					t.Errorf("without force: %v; with it: %v", err, restore(true))
				}
			})
		})
	}
}

// No new link can be made while the other group is cut off, and its return changes no link.
func TestAMisleadingRouteGoesWhenACutOffGroupReturns(t *testing.T) {
	suite.Long(t)
	withHold(t, world.Options{}, func(t *testing.T, s *sites, a, b *simulator.Node) {
		refusePins(s.World)
		s.SetTopology(world.Segment("all", "a~b", "a~c", "b~d"))
		c, d := s.add("c", "n"), s.add("d", "n")
		c.Announce(world.Name("channel"))
		d.Announce(world.Name("channel"))
		s.Settle()
		s.Isolate(b, true)
		pass(time.Minute)
		s.Network.Break(s.Link("a", "c").ID) // Node a can then no longer delete its other route of the name (E4).
		pass(time.Minute)
		d.Withdraw(world.Name("channel"))
		pass(15 * time.Minute)
		index := s.View().Index()
		if pass(time.Minute); len(s.Record(a.ID()).StaleLinks) != 1 || s.View().Index() != index {
			t.Fatalf("stale links %v; the log has grown by %d", s.Record(a.ID()).StaleLinks, s.View().Index()-index)
		}
		s.Isolate(b, false)
		if pass(30 * time.Second); len(s.Record(a.ID()).StaleLinks) != 0 {
			t.Error("the route stays")
		}
	})
}

func TestACutOffGatewaysLinkMovesWhenTheOtherGroupReturns(t *testing.T) {
	suite.Long(t)
	withHold(t, world.Options{}, func(t *testing.T, s *sites, a, b *simulator.Node) {
		s.SetTopology(world.Segment("all", "a~b", "a~c"))
		c := s.add("c", "n")
		s.add("b", "sibling")
		s.Settle()
		s.Isolate(a, true)
		s.Isolate(b, true)
		pass(time.Minute)
		c.Announce(world.Name("new"))
		pass(5 * time.Minute)
		s.Isolate(a, false)
		if pass(30 * time.Second); s.Network.Share("b/sibling", world.Name("new")) != 1 {
			t.Errorf("no route to the new name; the link ends at %s", s.Link("a", "b").End("b"))
		}
	})
}
