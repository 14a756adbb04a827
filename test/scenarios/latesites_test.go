package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The late site b is the channel's root, and passes messages on along a tree that the state does not know (protocol X3).
func TestRestoreClosesNoCircleThroughALateSite(t *testing.T) {
	suite.Long(t)
	for name, c := range map[string]struct {
		links     []string
		lateHears bool
	}{"on a ring": {triangle, false}, "at the end of a chain": {[]string{"a~b", "a~c"}, true}} {
		t.Run(name, func(t *testing.T) {
			withSites(t, world.Options{}, c.links, func(t *testing.T, s *sites) {
				s.changes = append(s.changes, world.WithSidecar, withServerKeepalive)
				s.addGroups("a", "b", "c")
				saved, late := s.Save(), s.Network.Node("b/n")
				s.each(room.Join, "b/n", "a/n", "c/n")
				s.Settle()
				s.Isolate(late, true)
				s.ForceRestore(saved)
				bubble.Pass(2 * time.Minute)
				for from, to := range map[string]string{"a/n": "c/n", "c/n": "a/n"} {
					got, err := s.Network.Deliver(from, room[0])
					if err != nil || got.Looped || got.Arrived[to] != 1 {
						t.Errorf("a message from %s: %+v, %v", from, got, err)
					}
					if c.lateHears && got.Arrived["b/n"] != 1 {
						t.Errorf("the late site does not hear %s", from)
					}
				}
				s.Isolate(late, false)
				s.Settle()
			})
		})
	}
}

// The late node is no gateway, so its end changes no link.
func TestRoutesKeptForALateNodeGoWhenItDeparts(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b", "a~c"}, func(t *testing.T, s *sites) {
		s.changes = append(s.changes, world.WithSidecar, withServerKeepalive)
		s.addGroups("a", "b", "c")
		late := s.add("b", "o", world.NoExternal)
		s.Settle()
		saved, name := s.Save(), world.Name("newer")
		late.Announce(name)
		s.Settle()
		s.Isolate(late, true)
		s.Outage(func() { late.Withdraw(name) })
		s.ForceRestore(saved)
		bubble.Pass(2 * time.Minute)
		route := world.Key(name).String() + " over " + s.Link("a", "c").ID
		if !world.Routes(s.Network.Node("c/n"))[route] {
			t.Fatal("the route is not kept")
		}
		s.KillSidecar(late)
		late.Kill()
		if bubble.Pass(30 * time.Second); !departed(s.World, late.ID()) {
			t.Fatal("the late node has not departed")
		}
		if world.Routes(s.Network.Node("c/n"))[route] {
			t.Error("the route outlasts the node")
		}
	})
}
