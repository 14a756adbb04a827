package scenarios_test

import (
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The tests of this file are about what is concluded of the accepting end of a link.

func TestNodeIsNotSentToAnEndpointThatDiedRightAfterItsTest(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		b := s.add("b", "n", withTLS)
		s.Taps.Record()
		s.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if dials := call.Command.GetConnectionsToCreate(); len(dials) == 0 || !strings.HasPrefix(dials[0].GetLinkId(), "test-") {
				return nil
			}
			return func(*southbound.Answer) {
				b.Kill()
				bubble.Pass(roundTrip)
			}
		})
		s.add("a", "n", world.NoExternal)
		bubble.Pass(5 * time.Second)
		if commands := s.Taps.Commands("a/n"); len(commands) != 1 || commands[0].GetReconcile() {
			t.Errorf("the node was to get only the test dial, and got %v", commands)
		}
	})
}

// A node reports a lost link only if it has routes over it.
func TestSourceWithoutRoutesDoesNotVouchForAGateway(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		s.Join("b", "n1")
		s.Join("b", "n2")
		s.add("a", "n", world.NoExternal)
		s.Settle()
		gateway := s.gateway("b", "a")
		s.cutOff(gateway)
		bubble.Pass(time.Second)
		if !departed(s.World, gateway.ID()) {
			t.Error("the gateway has not departed")
		}
	})
}

func TestGatewayWithALinkThatIsDownIsNotVouchedFor(t *testing.T) {
	withSites(t, world.Options{}, []string{"hub~*"}, func(t *testing.T, s *sites) {
		gateway := s.add("hub", "n1")
		s.add("a", "n", world.NoExternal)
		s.add("b", "n", world.NoExternal)
		s.Settle()
		s.add("hub", "n2")
		s.Settle()
		s.cutOff(gateway)
		bubble.Pass(time.Second)
		if departed(s.World, gateway.ID()) {
			t.Fatal("the gateway has departed although its links stand")
		}
		s.Network.Break(s.Link("hub", "a").ID)
		s.expectGap(5*time.Second, "a/n", "hub/n2")
	})
}

func TestLinkKeepsItsIDIfItsOldConnectionEndsASecondLate(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		s.add("b", "n", func(options *simulator.NodeOptions) { options.ServerKeepalive = 9500 * time.Millisecond })
		s.add("a", "n", world.NoExternal)
		s.Settle()
		id := s.Link("a", "b").ID
		s.Network.Silence(id)
		s.expectGap(15*time.Second, "a/n", "b/n")
		if now := s.Link("a", "b").ID; now != id {
			t.Errorf("link %s has become %s", id, now)
		}
	})
}
