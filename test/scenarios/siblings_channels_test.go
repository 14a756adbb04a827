package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// Two members at one node leave dead routes at its peer (protocol E20). These cost a later channel of that name
// nothing, but they take the sessions of an agent.
func TestDeadRoutesOfAChannelOnOneNodeAreReportedOnlyBesideAnAgent(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		staticGroup(w, "1", "2")
		s, next := &sites{World: w, t: t}, world.NewChannel("room", "next moderator")
		s.each(room.Join, "a/2", "a/2")
		s.each(room.Leave, "a/2", "a/2")
		s.each(next.Join, "a/1")
		keepSiblingFindings(t, w, 2*lookBound, "")
		s.each(next.Leave, "a/1")
		w.Network.Node("a/1").Announce(world.NewChannel("room", "agent")[0])
		awaitSiblingFindings(w, lookBound, "a/1 keeps [room room] at [a/2]")
	})
}

// Its ids come in pairs, as those of a channel do.
func TestDeadRoutesOfAServiceWithTwoInstancesOnANodeAreReported(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(_ *testing.T, w *world.World) {
		staticGroup(w, "1", "2")
		first, second := w.Network.Node("a/1"), w.Network.Node("a/2")
		second.Announce(instanceIn("v"))
		second.Announce(instanceIn("w"))
		w.Settle()
		for _, instance := range []string{"v", "w"} { // Each reconnects before its old connection ends.
			second.Announce(instanceIn(instance))
			bubble.Pass(time.Second)
			second.Withdraw(instanceIn(instance))
			bubble.Pass(time.Minute)
		}
		second.Withdraw(instanceIn("v"))
		bubble.Pass(5 * time.Second)
		second.Withdraw(instanceIn("w"))
		first.Announce(instanceIn("x"))
		first.Announce(instanceIn("y"))
		awaitSiblingFindings(w, lookBound, "a/1 keeps [svc svc] at [a/2]")
	})
}
