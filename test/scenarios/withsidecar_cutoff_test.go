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
	"github.com/slim-cp/slim-cp/test/rig/bubble"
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
			bubble.Pass(time.Minute)
			a.Announce(fsm.Name{C0: "a", C1: "slim-cp", C2: "ping", ID: note.NewPingID()}.Wire())
			bubble.Pass(30 * time.Second)
			s.Isolate(b, false)
		}, "a/n", "b/n")
	})
}

func TestRouteToAnEvictedSiteThatCannotBeDeletedIsReported(t *testing.T) {
	withHold(t, world.Options{}, func(t *testing.T, s *sites, a, b *simulator.Node) {
		s.KillSidecar(b)
		s.StartSidecar(b)
		bubble.Pass(time.Minute)
		s.Isolate(a, true)
		bubble.Pass(time.Minute)
		s.Apply(&slimcppb.Command{Payload: &slimcppb.Command_Evict{Evict: &slimcppb.Evict{Group: "a"}}})
		for _, wait := range []time.Duration{5 * time.Second, 15 * time.Minute} { // The link's record is purged in between.
			bubble.Pass(wait)
			if err := s.arrive("a/n", "b/n"); err != nil || len(s.Record("b/n").StaleLinks) != 1 {
				t.Errorf("after %v: stale links %v, messages: %v", wait, s.Record("b/n").StaleLinks, err)
			}
			s.Resign()
			s.Lead()
		}
		if bubble.Pass(time.Minute); len(s.Record("b/n").StaleLinks) != 1 {
			t.Error("a new leader has dropped the finding")
		}
		s.Isolate(a, false)
		if bubble.Pass(time.Minute); len(s.Record("b/n").StaleLinks) != 0 {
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
				bubble.Pass(time.Minute)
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
		bubble.Pass(time.Minute)
		s.Network.Break(s.Link("a", "c").ID) // Node a can then no longer delete its other route of the name (E4).
		bubble.Pass(time.Minute)
		d.Withdraw(world.Name("channel"))
		bubble.Pass(15 * time.Minute)
		index := s.View().Index()
		if bubble.Pass(time.Minute); len(s.Record(a.ID()).StaleLinks) != 1 || s.View().Index() != index {
			t.Fatalf("stale links %v; the log has grown by %d", s.Record(a.ID()).StaleLinks, s.View().Index()-index)
		}
		s.Isolate(b, false)
		if bubble.Pass(30 * time.Second); len(s.Record(a.ID()).StaleLinks) != 0 {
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
		bubble.Pass(time.Minute)
		c.Announce(world.Name("new"))
		bubble.Pass(5 * time.Minute)
		s.Isolate(a, false)
		if bubble.Pass(30 * time.Second); s.Network.Share("b/sibling", world.Name("new")) != 1 {
			t.Errorf("no route to the new name; the link ends at %s", s.Link("a", "b").End("b"))
		}
	})
}
