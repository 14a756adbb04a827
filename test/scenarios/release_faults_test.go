package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// expectHealed fails if messages are still lost long after every connection and timer has ended.
func (s *sites) expectHealed(ids ...string) {
	s.t.Helper()
	bubble.Pass(time.Hour)
	if err := s.arrive(ids...); err != nil {
		s.t.Errorf("after an hour: %v", err)
	}
}

// withSweeps is withSites with the default sweeps, so that every repair has its chance.
func withSweeps(t *testing.T, links []string, play func(*sites)) {
	options := world.Options{DialTime: dialTime, Log: modelOutput()}
	options.Topology = append(options.Topology, world.Segment("all", links...))
	world.Run(t, options, func(t *testing.T, w *world.World) {
		w.Taps.Set(slowNode("", 0))
		play(&sites{World: w, t: t})
	})
}

// slowNode delays the answers of one node.
func slowNode(id string, delay time.Duration) world.Tap {
	return func(call *southbound.Call) func(*southbound.Answer) {
		wait := roundTrip
		if call.NodeID == id {
			wait = delay
		}
		return func(*southbound.Answer) { bubble.Pass(wait) }
	}
}

func TestReconnectDuringARelease(t *testing.T) {
	suite.Long(t)
	for name, reconnect := range map[string]func(*sites){
		"control":     func(*sites) {},
		"new gateway": func(s *sites) { s.gateway("hub", "a").CloseStream() }, // Its first command must not set the held routes.
		"old gateway": func(s *sites) { s.Network.Node("hub/old").CloseStream() },
	} {
		t.Run(name, func(t *testing.T) {
			withSweeps(t, []string{"hub~a"}, func(s *sites) {
				ids := strandedGateway(s)
				bubble.Pass(40 * time.Second)
				if s.gateway("hub", "a").ID() == "hub/old" {
					s.t.Fatal("the link has not moved")
				}
				reconnect(s)
				s.expectHealed(ids...)
			})
		})
	}
}

// The old gateway answers no leader, so only the state and a sibling's list tell what it holds.
func TestElectionDuringARelease(t *testing.T) {
	suite.Long(t)
	for name, elect := range map[string]bool{"control": false, "election": true} {
		t.Run(name, func(t *testing.T) {
			withSweeps(t, []string{"hub~a"}, func(s *sites) {
				old := s.add("hub", "old", withSlowKeepalive)
				ids := []string{old.ID(), s.add("a", "n").ID(), s.add("hub", "n1", world.NoExternal).ID(), s.add("hub", "n2", world.NoExternal).ID()}
				s.Settle()
				old.Stall(true)
				s.Network.Silence(s.Link("hub", "a").ID)
				s.drain(old.ID())
				if bubble.Pass(20 * time.Second); s.Record(old.ID()).Releasing == 0 {
					s.t.Fatal("the old gateway is not releasing")
				}
				if elect {
					s.Resign()
					s.Lead()
				}
				bubble.Pass(time.Minute)
				old.Stall(false)
				s.expectHealed(ids...)
			})
		})
	}
}

// A name waits for every node that has to release it.
func TestTwoReleasesOfOneName(t *testing.T) {
	suite.Long(t)
	for name, both := range map[string]bool{"control": false, "two": true} {
		t.Run(name, func(t *testing.T) {
			withSweeps(t, []string{"hub~a", "hub~b"}, func(s *sites) {
				old1 := s.add("hub", "old1", withSlowKeepalive)
				s.addGroups("a")
				old1.RefuseConnections(true)
				old2 := s.add("hub", "old2", withSlowKeepalive)
				s.addGroups("b")
				s.add("hub", "n1", world.NoExternal)
				s.add("hub", "n2", world.NoExternal)
				s.Settle()
				if s.gateway("hub", "a") != old1 || s.gateway("hub", "b") != old2 {
					s.t.Fatalf("the gateways are %s and %s", s.gateway("hub", "a").ID(), s.gateway("hub", "b").ID())
				}
				s.reconnect(old1)
				s.reconnect(old2)
				old2.RefuseConnections(true)
				s.Network.Silence(s.Link("hub", "a").ID)
				if both {
					s.Network.Silence(s.Link("hub", "b").ID)
				}
				bubble.Pass(50 * time.Second)
				s.Taps.Set(slowNode(old1.ID(), time.Second))
				s.Resign()
				s.Lead()
				bubble.Pass(5 * time.Second)
				s.Taps.Set(slowNode("", 0))
				s.expectHealed("a/n", "hub/n1", "hub/n2", old1.ID(), old2.ID())
			})
		})
	}
}

// A name has an announcer in each group, and the gateway of a group of three changes. When the
// group's own announcer leaves, a sibling must not be left with a route to the old gateway.
func TestChannelSurvivesAChangeOfGateway(t *testing.T) {
	suite.Long(t)
	for name, move := range map[string]func(s *sites, old string){
		"control": func(*sites, string) {},
		"drain":   func(s *sites, old string) { s.drain(old) },
		"control slow source": func(s *sites, old string) { // the accepting end deletes its route first
			s.Network.Node("a/n").Stall(true)
			s.drain(old)
			bubble.Pass(500 * time.Millisecond)
			s.Network.Node("a/n").Stall(false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSweeps(t, []string{"hub~a"}, func(s *sites) {
				old, far := s.add("hub", "old"), s.add("a", "n", world.NoExternal)
				s.Settle()
				s.add("hub", "new")
				member, channel := s.add("hub", "member", world.NoExternal), world.Name("channel")
				far.Announce(channel)
				member.Announce(channel)
				s.Settle()
				move(s, old.ID())
				bubble.Pass(time.Minute)
				member.Withdraw(channel)
				bubble.Pass(time.Hour)
				for _, id := range []string{"hub/old", "hub/new", "hub/member"} {
					if share := s.Network.Share(id, channel); share < 1 {
						s.t.Errorf("after an hour %.0f %% of the messages from %s arrive", 100*share, id)
					}
				}
			})
		})
	}
}
