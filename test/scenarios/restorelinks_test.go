package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// Last night's snapshot often has links that a reboot or a new pod has replaced since.
func TestARestoreKeepsTheLinksThatWork(t *testing.T) {
	for name, returns := range map[string]func(s *sites, a *simulator.Node) string{
		"the same node": func(s *sites, a *simulator.Node) string { s.Start(a); return a.ID() },
		"a new pod":     func(s *sites, _ *simulator.Node) string { return s.add("a", "new", world.NoExternal).ID() },
	} {
		t.Run(name, func(t *testing.T) {
			withHold(t, world.Options{}, func(t *testing.T, s *sites, a, b *simulator.Node) {
				saved, old := s.Save(), s.Link("a", "b").ID
				s.ShutDown(a)
				bubble.Pass(time.Minute)
				id := returns(s, a)
				if s.Settle(); s.Link("a", "b").ID == old {
					t.Fatal("the link has kept its id")
				}
				s.steady(func() { s.Restore(saved) }, id, b.ID())
			})
		})
	}
}

func TestARestoreKeepsALinkThatHasMovedToAnotherPod(t *testing.T) {
	withHold(t, world.Options{}, func(t *testing.T, s *sites, a, b *simulator.Node) {
		second := s.add("a", "second", world.NoExternal)
		s.Settle()
		saved := s.Save()
		s.ShutDown(a)
		bubble.Pass(time.Minute)
		if s.Settle(); s.Link("a", "b").SourceNode != second.ID() {
			t.Fatal("the link has not moved")
		}
		s.steady(func() { s.Restore(saved) }, second.ID(), b.ID())
	})
}
