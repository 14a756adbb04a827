package scenarios_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// A node that refuses to end a link is told again, after longer and longer waits,
// whatever else happens at it.
func TestRefusedEndOfALinkIsAskedForAgain(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a := w.Join("a", "n", world.NoExternal)
		w.Join("b", "n")
		w.Join("c", "n")
		w.Settle()
		start := time.Now()
		var refuse atomic.Bool
		var tries []string
		refuse.Store(true)
		w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			ids := call.Command.GetConnectionsToDelete()
			if call.NodeID != a.ID() || len(ids) == 0 || !refuse.Load() {
				return nil
			}
			tries = append(tries, time.Since(start).Round(time.Second).String())
			call.Command = &controllerpb.ConfigurationCommand{}
			return func(answer *southbound.Answer) {
				answer.Ack = &controllerpb.ConfigurationCommandAck{}
				for _, id := range ids {
					answer.Ack.ConnectionsStatus = append(answer.Ack.ConnectionsStatus, &controllerpb.ConnectionAck{LinkId: id, ErrorMsg: "not now"})
				}
			}
		})
		id := w.Link("a", "b").ID
		w.SetTopology(world.Segment("default", "a~c"))
		for i := range 20 { // each makes the leader look at node a
			w.Network.Node("c/n").Announce(world.Name(fmt.Sprint(i)))
			bubble.Pass(500 * time.Millisecond)
		}
		if got := strings.Join(tries, " "); got != "0s 1s 3s 7s" {
			t.Errorf("the node was told at %s", got)
		}
		if link, ok := w.View().Link(id); !ok || link.Gone {
			t.Errorf("a link that the node holds is %+v", link)
		}
		refuse.Store(false)
		w.Settle()
	})
}

// A link that is deleted, and whose connection its source has lost before, is gone.
func TestALostLinkThatIsDeletedIsGone(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		w.Join("a", "n")
		w.Join("b", "n")
		w.Settle()
		w.Network.Break(w.Link("a", "b").ID) // without routes nobody says a word
		w.SetTopology()
		bubble.Pass(5 * time.Second)
		before := w.View().Index()
		bubble.Pass(30 * time.Second)
		if count := w.View().Index() - before; count > 0 {
			t.Errorf("%d commands in the log while the link is listed as gone", count)
		}
		w.Settle()
	})
}

// A route whose link its node has lost is gone, if the node says so before it is known
// that the link is down. The link is not replaced for it.
func TestADeletedRouteOverALostLinkIsGone(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		source, other := oneLink(w)
		x, id := world.Name("x"), w.Link("a", "b").ID
		source.Announce(x)
		w.Settle()
		speak := speechless(t, w, other.ID())
		w.Network.Break(id)
		source.Withdraw(x)
		bubble.Pass(20 * time.Second)
		speak()
		w.Settle()
		if now := w.Link("a", "b").ID; now != id {
			t.Errorf("link %s became %s", id, now)
		}
	})
}

// A dial that fails costs a list of connections, not one of the fleet's names.
func TestAFailedDialCostsNoListOfRoutes(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a, b := w.Join("a", "n", world.NoExternal), w.Join("b", "n")
		w.Join("c", "n")
		w.Settle()
		b.Kill()
		b.RefuseConnections(true)
		w.Taps.Record()
		w.Start(b)
		bubble.Pass(5 * time.Second)
		dials := 0
		for _, command := range w.Taps.Commands(a.ID()) {
			dials += len(command.GetConnectionsToCreate())
		}
		if n := lists(w, a.ID()); dials < 2 || n > 0 {
			t.Errorf("%d dials and %d lists", dials, n)
		}
		b.RefuseConnections(false)
		w.Settle()
	})
}
