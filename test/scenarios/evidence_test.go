package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// The tests of this file are about a node that dies just as the leader changes (protocol D3).

func TestANewLeaderReplacesAGatewayWhoseLinkIsDown(t *testing.T) {
	suite.Long(t)
	for group, peer := range map[string]string{"a": "b", "b": "a"} {
		for what, withSidecar := range map[string]bool{"node": false, "machine": true} {
			t.Run(what+" of "+group, func(t *testing.T) {
				withSidecarSites(t, []string{"a~b"}, func(_ *testing.T, s *sites) {
					twoByTwo(s)
					gateway := s.gateway(group, peer)
					survivors := []string{s.other(gateway), s.gateway(peer, group).ID()}
					s.Resign()
					s.Lead()
					if bubble.Pass(time.Second); withSidecar {
						s.KillSidecar(gateway)
					}
					gateway.Kill()
					s.expectGap(5*time.Second, survivors...)
				})
			})
		}
	}
}

func TestANewLeaderAvoidsATransitGroupWhoseLinksAreDown(t *testing.T) {
	suite.Long(t)
	withSidecarSites(t, []string{"a~b", "b~c", "a~d", "d~c"}, func(_ *testing.T, s *sites) {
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
