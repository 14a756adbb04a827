package scenarios_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// busyGateway makes a hub of three, whose gateway will need 5 s for each name of its link.
func busyGateway(s *sites, count int) (old *simulator.Node, names []string) {
	old, spoke := s.add("hub", "n1"), s.add("a", "n", world.NoExternal)
	for i := range count {
		names = append(names, fmt.Sprint("name", i))
		spoke.Announce(world.Name(names[i]))
	}
	s.Settle()
	s.add("hub", "n2")
	s.add("hub", "n3", world.NoExternal)
	s.Settle()
	bubble.Pass(time.Minute)
	s.Network.MissAcks(old.ID(), count)
	return old, names
}

func (s *sites) reachable(from string, names []string) (count int) {
	for _, name := range names {
		if s.Network.Share(from, world.Name(name)) == 1 {
			count++
		}
	}
	return count
}

func TestNamesMoveAsABusyGatewayWithdrawsThem(t *testing.T) {
	suite.Long(t)
	for name, fault := range map[string]func(*sites, *simulator.Node){
		"its link moves":      func(s *sites, old *simulator.Node) { s.drain(old.ID()) },
		"it loses its stream": (*sites).cutOff,
		"the leader changes": func(s *sites, old *simulator.Node) {
			s.drain(old.ID())
			bubble.Pass(3 * time.Second)
			s.Resign()
			s.Lead()
		},
		"it reconnects": func(s *sites, old *simulator.Node) {
			s.drain(old.ID())
			bubble.Pass(3 * time.Second)
			old.CloseStream()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSweeps(t, []string{"hub~a"}, func(s *sites) {
				old, names := busyGateway(s, 10)
				old.RefuseConnections(true)
				s.Network.Break(s.Link("hub", "a").ID)
				fault(s, old)
				bubble.Pass(30 * time.Second)
				if got := s.reachable("hub/n3", names); got < 4 {
					s.t.Errorf("halfway, only %d names are reachable", got)
				}
				bubble.Pass(30 * time.Second)
				s.wantShare(1, "hub/n3", names)
			})
		})
	}
}

func TestWaitForABusyGatewayIsBounded(t *testing.T) {
	suite.Long(t)
	withSweeps(t, []string{"hub~a"}, func(s *sites) {
		old, names := busyGateway(s, 100)
		s.Network.Break(s.Link("hub", "a").ID)
		s.drain(old.ID())
		bubble.Pass(160 * time.Second)
		s.wantShare(1, "hub/n2", names)
	})
}
