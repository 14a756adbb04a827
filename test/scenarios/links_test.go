package scenarios_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// noSweep leaves it to events alone to find what is wrong.
func noSweep(options world.Options) world.Options {
	options.Reconciler.ReconcilePeriod = -1
	return options
}

func applied(w *world.World, a, b string) func() error {
	return func() error {
		link, ok := w.View().LinkBetween(a, b)
		if !ok {
			return fmt.Errorf("there is no link %s~%s", a, b)
		}
		if link.Status != fsm.LinkApplied {
			return fmt.Errorf("link %s~%s is %s: %s", a, b, link.Status, link.StatusMessage)
		}
		return nil
	}
}

func TestFleetConverges(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		for _, group := range []string{"a", "b", "c"} {
			w.Join(group, "n1").Announce(world.Name("app-" + group))
			w.Join(group, "n2").Announce(world.Name("twin-" + group))
		}
		w.Settle()
	})
}

func TestListsAreReadAfterARegistration(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		w.Join("b", "n")
		w.Converge()
		w.Taps.Record()
		start := time.Now()
		a := w.Join("a", "n")
		w.Converge()
		bubble.Pass(time.Minute)
		var seconds []int
		for _, push := range w.Taps.Pushes(a.ID()) {
			if push.Command != nil && len(push.Command.GetConnectionsToCreate()) > 0 {
				t.Errorf("the link of the first command was dialled again: %v", push.Command)
			}
			if push.Connections {
				seconds = append(seconds, int(push.At.Sub(start).Seconds()))
			}
		}
		for _, want := range []int{0, 1, 5} {
			found := false
			for _, second := range seconds {
				found = found || second == want
			}
			if !found {
				t.Errorf("connections were listed %v s after the registration, not at %d s", seconds, want)
			}
		}
	})
}

// The lists that are read after a registration are not those that were due after the
// one before.
func TestListsAreReadAfterTheLastRegistration(t *testing.T) {
	for _, between := range []time.Duration{700 * time.Millisecond, 4500 * time.Millisecond} {
		t.Run(between.String(), func(t *testing.T) {
			world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
				w.Join("b", "n") // a node without links is not asked again
				a := w.Join("a", "n")
				bubble.Pass(between)
				a.CloseStream()
				w.Converge()
				w.Taps.Record()
				session, _ := w.Record(a.ID()).CommandSession()
				bubble.Pass(time.Minute)
				var tenths []int
				for _, push := range w.Taps.Pushes(a.ID()) {
					if push.Connections {
						tenths = append(tenths, int(push.At.Sub(session.RegisteredAt).Round(100*time.Millisecond)/(100*time.Millisecond)))
					}
				}
				for _, want := range []int{10, 50} {
					if !slices.Contains(tenths, want) {
						t.Errorf("connections were listed %v tenths of a second after the registration, not at %d", tenths, want)
					}
				}
			})
		})
	}
}

func TestUnprovenEndpointsAreDialledOneAtATime(t *testing.T) {
	world.Run(t, world.Options{Topology: []*slimcppb.Segment{world.Segment("star", "hub~*")}}, func(t *testing.T, w *world.World) {
		hub := w.Join("hub", "n", world.NoExternal) // so it dials everybody
		w.Converge()
		w.Taps.Record()
		for _, group := range []string{"a", "b", "c", "d"} {
			w.Join(group, "n")
		}
		dead := w.AddNode("dead", "n")
		dead.RefuseConnections(true)
		w.Start(dead)
		w.Eventually("all but one group are linked", 10*time.Second, func() error {
			var errs []error
			for _, group := range []string{"a", "b", "c", "d"} {
				errs = append(errs, applied(w, "hub", group)())
			}
			return errors.Join(errs...)
		})
		dials := 0
		for _, command := range w.Taps.Commands(hub.ID()) {
			dials += len(command.GetConnectionsToCreate())
			if len(command.GetConnectionsToCreate()) > 1 {
				t.Errorf("a command dials %d endpoints that nobody has reached", len(command.GetConnectionsToCreate()))
			}
		}
		if dials < 4 {
			t.Errorf("%d dials were seen", dials)
		}
	})
}

func TestRoutesWaitForTheClaim(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a := w.Join("a", "n", world.NoExternal)
		a.Announce(world.Name("x"))
		w.Settle()
		w.Taps.Record()
		b := w.AddNode("b", "n")
		b.LoseClaims(true)
		a.LoseClaims(true)
		w.Start(b)
		bubble.Pass(1900 * time.Millisecond)
		if link := w.Link("a", "b"); link.Status != fsm.LinkConnecting || link.SourceNode != a.ID() {
			t.Fatalf("link is %s from %s, expected a dialled one without a claim", link.Status, link.SourceNode)
		}
		if commands := w.Taps.Commands(b.ID()); len(commands) > 0 {
			t.Errorf("node b was sent %v before its link was claimed", commands)
		}
		bubble.Pass(200 * time.Millisecond)
		if err := applied(w, "a", "b")(); err != nil {
			t.Errorf("2 s after the dial the source's list was not read: %v", err)
		}
		w.Settle()
	})
}

// A node that comes back on another port is dialled there under the link's old id.
func TestLinkKeepsItsIDWhenItsEndMoves(t *testing.T) {
	for _, teardown := range []time.Duration{0, 300 * time.Millisecond} {
		t.Run(teardown.String(), func(t *testing.T) {
			world.Run(t, world.Options{Teardown: teardown}, func(t *testing.T, w *world.World) {
				a, b := w.Join("a", "n", world.NoExternal), w.Join("b", "n")
				a.Announce(world.Name("x"))
				b.Announce(world.Name("y"))
				w.Settle()
				id := w.Link("a", "b").ID
				for i := range 3 {
					b.Kill()
					bubble.Pass(time.Second)
					if err := b.SetEndpoints(fmt.Sprintf("n.b.internal:%d", i+2), fmt.Sprintf("n.b.example:%d", i+2)); err != nil {
						t.Fatal(err)
					}
					start := time.Now()
					w.Start(b)
					w.Converge()
					if took := time.Since(start); took > 10*time.Second {
						t.Errorf("it took %v", took)
					}
					if now := w.Link("a", "b").ID; now != id {
						t.Errorf("link %s became %s", id, now)
					}
					if links := slices.Collect(w.View().Links()); len(links) != 1 {
						t.Errorf("%d links are listed", len(links))
					}
				}
				w.Settle()
			})
		})
	}
}

func TestFailedLinkIsDialledAgain(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a := w.Join("a", "n", world.NoExternal)
		b := w.AddNode("b", "n")
		b.RefuseConnections(true)
		w.Converge()
		w.Taps.Record()
		w.Start(b)
		w.Eventually("the link fails", 10*time.Second, func() error {
			if link, ok := w.View().LinkBetween("a", "b"); !ok || link.Status != fsm.LinkFailed {
				return errors.New("it has not")
			}
			return nil
		})
		if link := w.Link("a", "b"); !strings.Contains(link.StatusMessage, "Connection failed") || !strings.Contains(link.StatusMessage, "external_endpoint") {
			t.Errorf("status is %q, expected the node's own words", link.StatusMessage)
		}
		bubble.Pass(10 * time.Second)
		count := 0
		for _, command := range w.Taps.Commands(a.ID()) {
			count += len(command.GetConnectionsToCreate())
		}
		if count < 2 || count > 6 {
			t.Errorf("%d dials in 10 s", count)
		}
		b.RefuseConnections(false)
		w.Settle()
	})
}

func TestTopologyChangeRemovesLinksAtTheNodes(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		for _, group := range []string{"a", "b", "c"} {
			w.Join(group, "n").Announce(world.Name("app-" + group))
		}
		w.Settle()
		kept := w.Link("a", "b").ID
		w.SetTopology(world.Segment("default", "a~b"))
		start := time.Now()
		w.Converge()
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("it took %v", took)
		}
		if links := w.Network.Links(); len(links) != 1 || links[0].ID != kept {
			t.Errorf("connections left are %v", links)
		}
		w.SetTopology()
		w.Converge()
		if links := w.Network.Links(); len(links) != 0 {
			t.Errorf("connections left are %v", links)
		}
		w.SetTopology(world.Segment("default", "*~*"))
		w.Settle()
	})
}

func TestLinkWithCredentialsLeavesTheOthersAlone(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a := w.Join("a", "n", world.NoExternal, func(o *simulator.NodeOptions) {
			o.OutboundCredentials = []string{"https://n.secure.example:1"}
		})
		a.Announce(world.Name("x"))
		w.Join("plain", "n").Announce(world.Name("y"))
		w.Settle()
		before := w.Link("a", "plain")
		secure := w.Join("secure", "n", func(o *simulator.NodeOptions) {
			o.TLSRequired, o.AuthMethod = true, controllerpb.AuthMethod_AUTH_METHOD_BASIC
		})
		secure.Announce(world.Name("z"))
		w.Settle()
		if after := w.Link("a", "plain"); after.ID != before.ID || after.SourceRevision != before.SourceRevision {
			t.Error("the plain link was made again")
		}
		id := w.Link("a", "secure").ID
		a.CloseStream()
		w.Settle()
		if now := w.Link("a", "secure").ID; now != id {
			t.Errorf("link %s became %s", id, now)
		}
	})
}

func TestLinkWithoutCredentialsForItFailsWithTheNodesWords(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.Join("a", "n", world.NoExternal)
		w.Join("secure", "n", func(o *simulator.NodeOptions) {
			o.TLSRequired, o.AuthMethod = true, controllerpb.AuthMethod_AUTH_METHOD_BASIC
		})
		w.Join("plain", "n")
		w.Eventually("the other link stands", 10*time.Second, applied(w, "a", "plain"))
		w.Eventually("the link fails", 10*time.Second, func() error {
			if link := w.Link("a", "secure"); link.Status != fsm.LinkFailed || !strings.Contains(link.StatusMessage, "no local credentials") {
				return fmt.Errorf("link is %s: %s", link.Status, link.StatusMessage)
			}
			return nil
		})
	})
}

// A topology that asks for more links than an entry makes at once: the leader has the log
// go on until all are there.
func TestLinksThatAnEntryLeavesOverAreMade(t *testing.T) {
	const groups = 18
	world.Run(t, noSweep(world.Options{Topology: []*slimcppb.Segment{world.Segment("none", "x~y")}}), func(t *testing.T, w *world.World) {
		for i := range groups {
			w.Join(fmt.Sprintf("g%02d", i), "n")
		}
		w.Converge()
		var left atomic.Bool
		w.Replica().Refuse(func(command *slimcppb.Command) error {
			if command.GetMakeLinks() != nil {
				left.Store(true)
			}
			return nil
		})
		w.SetTopology(world.Segment("all", "*~*"))
		w.Settle()
		if !left.Load() {
			t.Error("one entry made all links")
		}
		links := 0
		for link := range w.View().Links() {
			if link.Status == fsm.LinkApplied {
				links++
			}
		}
		if want := groups * (groups - 1) / 2; links != want || w.View().UnlinkedGroups() > 0 {
			t.Errorf("%d links stand and %d groups are left over, not %d and 0", links, w.View().UnlinkedGroups(), want)
		}
	})
}

// A link whose dial failed waits while the other group is away, and is dialled when the
// group is back.
func TestALinkIsDialledWhenTheOtherGroupIsBack(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		w.Join("a", "n", world.NoExternal)
		b := w.AddNode("b", "n")
		b.RefuseConnections(true)
		w.Start(b)
		w.Eventually("the link fails", 10*time.Second, func() error {
			if link, ok := w.View().LinkBetween("a", "b"); !ok || link.Status != fsm.LinkFailed {
				return errors.New("it has not")
			}
			return nil
		})
		b.Kill()
		b.RefuseConnections(false)
		bubble.Pass(8 * time.Second)
		w.Start(b)
		w.Eventually("the link stands", 3*time.Second, applied(w, "a", "b"))
		w.Settle()
	})
}

// A link that needs credentials is not dialled while the replica that has its other end's
// stream is not reached: such a dial has no bound (protocol C7).
func TestNoDialWithCredentialsWhileTheOtherEndIsNotReached(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		w.Join("secure", "n", func(o *simulator.NodeOptions) { o.TLSRequired = true })
		w.Settle()
		w.Taps.Record()
		w.Taps.Unreach(true)
		a := w.Join("a", "n", world.NoExternal, func(o *simulator.NodeOptions) {
			o.OutboundCredentials = []string{"https://n.secure.example:1"}
		})
		bubble.Pass(5 * time.Second)
		for _, command := range w.Taps.Commands(a.ID()) {
			if len(command.GetConnectionsToCreate()) > 0 {
				t.Errorf("it is told to dial: %v", command)
			}
		}
		w.Taps.Unreach(false)
		w.Eventually("the link stands", 5*time.Second, applied(w, "a", "secure"))
		w.Settle()
	})
}
