package scenarios_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// withPinsBesideDeadPod plays after the second pod of site x has lost power. Each channel has members at x/n and at
// y/n. The pod is never removed while the test passes its time with wait, so each command costs x/n 5 s.
func withPinsBesideDeadPod(t *testing.T, channels []world.Channel, play func(t *testing.T, f *hubFleet, wait func(time.Duration))) {
	t.Helper()
	pod := func(options *simulator.NodeOptions) { world.WithSidecar(options); asPod(options) }
	withHubsAnd(t, world.Options{}, pod, func(t *testing.T, f *hubFleet) {
		second := f.add("x", "second", pod, world.NoExternal)
		second.Announce(world.NewChannel("room", "agent")[0])
		f.Settle()
		f.expectGateways("x/n", "x/n")
		for _, channel := range channels {
			f.each(channel.Join, "y/n", "x/n")
		}
		f.Settle()
		f.PowerOff(second)
		wait := func(length time.Duration) {
			for range length / time.Second {
				second.PowerOff() // This puts off the pod's removal.
				bubble.Pass(time.Second)
			}
		}
		wait(30 * time.Second)
		play(t, f, wait)
	})
}

// Each full state takes so long that other names have changed when the next step is made.
func TestPinnedRouteReturnsBesideADeadPeerWhileOtherNamesChange(t *testing.T) {
	withPinsBesideDeadPod(t, []world.Channel{room}, func(t *testing.T, f *hubFleet, wait func(time.Duration)) {
		far := f.Network.Node("y/n")
		for i := range 30 {
			if i == 5 {
				f.Network.Break(f.Link("x", "a").ID)
			}
			far.Announce(world.Name(fmt.Sprint("client-", i)))
			if i >= 3 {
				far.Withdraw(world.Name(fmt.Sprint("client-", i-3)))
			}
			wait(4 * time.Second)
		}
		if arrivals(t, f.World, "x/n", room[0], "y/n") != 1 {
			t.Error("the gateway lacks the channel's route after 100 s")
		}
	})
}

func TestManyLostPinsBesideADeadPeerHoldUpNoOtherName(t *testing.T) {
	var channels []world.Channel
	for i := range 15 {
		channels = append(channels, world.NewChannel(fmt.Sprint("room-", i), "member"))
	}
	withPinsBesideDeadPod(t, channels, func(t *testing.T, f *hubFleet, wait func(time.Duration)) {
		f.Network.Break(f.Link("x", "a").ID)
		wait(40 * time.Second)
		f.Network.Node("y/n").Announce(world.Name("new"))
		if wait(40 * time.Second); f.Network.Share("x/n", world.Name("new")) != 1 {
			t.Error("a new name has no route after 40 s")
		}
		wait(3 * time.Minute)
		for _, channel := range channels {
			if arrivals(t, f.World, "x/n", channel[0], "y/n") != 1 {
				t.Errorf("the gateway lacks the route of %v", world.Key(channel[0]))
			}
		}
	})
}

// Only the first id can make a step of its own, since the others come while the node waits for its peer.
func TestNewPinsBesideADeadPeerGoOutTogether(t *testing.T) {
	withPinsBesideDeadPod(t, nil, func(t *testing.T, f *hubFleet, wait func(time.Duration)) {
		channels := []world.Channel{room, world.NewChannel("other", "host")}
		for _, id := range []string{"x/n", "y/n"} {
			f.Taps.Record()
			for _, channel := range channels {
				channel.Join(f.Network.Node(id))
			}
			wait(30 * time.Second)
		}
		if increments, fullStates := f.pinsSent("x/n"); increments > 1 || fullStates == 0 {
			t.Errorf("the gateway has got %d pins in increments and %d in full states", increments, fullStates)
		}
	})
}

// The channel's routes over the other link are no old routes, so the lost ones need not wait for their deletion.
func TestPinnedRouteReturnsBesideADeadPeerIfItsChannelHasAnotherLink(t *testing.T) {
	withSites(t, world.Options{}, []string{"x~a", "x~b"}, func(t *testing.T, s *sites) {
		for _, group := range []string{"a", "b"} {
			room.Join(s.add(group, "n", world.WithSidecar, withTLS, withServerKeepalive))
		}
		room.Join(s.add("x", "n", world.WithSidecar, asPod, world.NoExternal))
		s.Settle()
		second := s.add("x", "second", world.WithSidecar, asPod, world.NoExternal)
		s.Settle()
		s.PowerOff(second)
		wait := func(length time.Duration) {
			for range length / time.Second {
				second.PowerOff() // This puts off the pod's removal.
				bubble.Pass(time.Second)
			}
		}
		wait(30 * time.Second)
		s.Network.Break(s.Link("x", "a").ID)
		wait(100 * time.Second)
		for _, member := range []string{"a/n", "b/n"} {
			if arrivals(t, s.World, "x/n", room[0], member) != 1 {
				t.Errorf("the channel does not reach %s after 100 s", member)
			}
		}
	})
}
