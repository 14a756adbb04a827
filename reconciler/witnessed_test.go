package reconciler_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/world"
)

// The tests of this file are about a node that dies just as the leader changes (protocol D3).

func TestANewLeaderReplacesAGatewayWhoseLinkIsDown(t *testing.T) {
	for name, withSidecars := range map[string]bool{"with sidecars": true, "without": false} {
		for _, group := range []string{"a", "b"} {
			t.Run(name+", group "+group, func(t *testing.T) {
				withSites(t, world.Options{}, []string{"a~b"}, func(_ *testing.T, s *sites) {
					if s.changes = append(s.changes, withServerKeepalive); withSidecars {
						s.changes = append(s.changes, world.WithSidecar)
					}
					twoByTwo(s)
					gateway := s.gateway(group, map[string]string{"a": "b", "b": "a"}[group])
					survivors := []string{s.other(gateway), s.Link("a", "b").PeerOf(gateway.ID())}
					s.Resign()
					s.Lead()
					gateway.Kill()
					s.expectGap(4*time.Second, survivors...)
				})
			})
		}
	}
}

func TestANewLeaderAvoidsATransitGroupWhoseLinksAreDown(t *testing.T) {
	withHeldSites(t, []string{"a~b", "b~c", "a~d", "d~c"}, func(_ *testing.T, s *sites) {
		s.addGroups("a", "b", "c", "d")
		transit := "b"
		if !s.View().Transit(transit) {
			transit = "d"
		}
		node := s.Network.Node(transit + "/n")
		s.Resign()
		s.Lead()
		s.KillSidecar(node)
		node.Kill()
		s.expectGap(4*time.Second, "a/n", "c/n")
	})
}
