package scenarios_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// routesOverAppliedLinks makes the test fail for each route that is set over a link
// which is not applied. It returns the number of routes that were set.
func routesOverAppliedLinks(t *testing.T, w *world.World) *atomic.Int64 {
	var set atomic.Int64
	w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
		for _, route := range call.Command.GetRoutesToSet() {
			set.Add(1)
			if link, ok := w.View().Link(route.GetLinkId()); !ok || link.Status != fsm.LinkApplied {
				t.Errorf("%s is told to set a route over a link that is %+v", call.NodeID, link)
			}
		}
		return nil
	})
	return &set
}

// lostLink is a link of node a to node b that has ended. Both ends are known, so there
// are routes over it in the state. While b refuses connections it stays failed. There is
// a way around it, so no dial of it is without a bound.
func lostLink(t *testing.T, w *world.World) (a, b *simulator.Node, id string) {
	a, b = w.Join("a", "n", world.NoExternal), w.Join("b", "n")
	a.Announce(world.Name("x"))
	b.Announce(world.Name("y"))
	w.Join("c", "n")
	w.Settle()
	id = w.Link("a", "b").ID
	b.RefuseConnections(true)
	w.Network.Break(id)
	w.Eventually("the loss of the link is noticed", time.Minute, func() error {
		if link := w.Link("a", "b"); link.Status != fsm.LinkFailed {
			return fmt.Errorf("link is %s", link.Status)
		}
		return nil
	})
	return a, b, id
}

// Routes wait for their link, whatever happens meanwhile: names that come, links with
// others. A node would answer that it has no such connection, and the ends of the link
// would seem to disagree (protocol L5, C10).
func TestRoutesWaitWhileTheirLinkIsDown(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a, b, id := lostLink(t, w)
		set := routesOverAppliedLinks(t, w)
		for i := range 10 {
			a.Announce(world.Name(fmt.Sprint("at-a-", i)))
			b.Announce(world.Name(fmt.Sprint("at-b-", i)))
			bubble.Pass(time.Second)
		}
		w.Join("secure", "n", func(o *simulator.NodeOptions) { o.TLSRequired = true }).Announce(world.Name("z"))
		w.Eventually("the other links stand", time.Minute, func() error {
			if err := applied(w, "a", "secure")(); err != nil {
				return err
			}
			return applied(w, "b", "secure")()
		})
		if link := w.Link("a", "b"); link.ID != id || link.Status == fsm.LinkApplied {
			t.Errorf("the link is %+v", link)
		}
		b.RefuseConnections(false)
		w.Settle()
		if set.Load() == 0 {
			t.Error("no route was set")
		}
	})
}

// A link that failed is dialled when its time has come, not when something else
// happens at its source: each dial keeps the node from everything else.
func TestAFailedLinkIsNotDialledBeforeItsTime(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a, b, _ := lostLink(t, w)
		w.Taps.Record()
		for i := range 50 {
			a.Announce(world.Name(fmt.Sprint(i)))
			bubble.Pass(time.Second)
		}
		dials := 0
		for _, command := range w.Taps.Commands(a.ID()) {
			dials += len(command.GetConnectionsToCreate())
		}
		if dials == 0 || dials > 10 {
			t.Errorf("%d dials in 50 s", dials)
		}
		b.RefuseConnections(false)
		w.Settle()
	})
}
