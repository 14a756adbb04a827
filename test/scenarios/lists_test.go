package scenarios_test

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// listed reports whether both lists of a node were asked for since Record.
func listed(w *world.World, nodeID string) error {
	var connections, routes bool
	for _, push := range w.Taps.Pushes(nodeID) {
		if push.Command == nil {
			connections, routes = connections || push.Connections, routes || !push.Connections
		}
	}
	if !connections || !routes {
		return fmt.Errorf("lists of %s: connections %v, routes %v", nodeID, connections, routes)
	}
	return nil
}

// rareSweeps keeps sweeps out of a test. Without any, a new leader would look at the siblings instead.
var rareSweeps = world.Options{Reconciler: reconciler.Options{ReconcilePeriod: 1000 * time.Hour}}

// A new leader reads both lists of the nodes that hold links. Of the others it reads the
// connections: most nodes of a fleet are such, and each lists the names of its group.
func TestANewLeaderReadsTheListsOfNodesWithLinks(t *testing.T) {
	world.Run(t, rareSweeps, func(t *testing.T, w *world.World) {
		w.Join("a", "n1").Announce(world.Name("x"))
		w.Join("a", "n2").Announce(world.Name("z"))
		w.Join("b", "n").Announce(world.Name("y"))
		w.Settle()
		unlinked := "a/n2"
		if w.Link("a", "b").PeerOf("b/n") == unlinked {
			unlinked = "a/n1"
		}
		bubble.Pass(2 * time.Minute) // nobody has registered of late
		w.Resign()
		w.Taps.Record()
		w.Lead()
		w.Eventually("the lists are read", time.Minute, func() error {
			return errors.Join(listed(w, w.Link("a", "b").PeerOf("b/n")), listed(w, "b/n"))
		})
		w.Settle()
		pushes := w.Taps.Pushes(unlinked)
		for _, push := range pushes {
			if !push.Connections {
				t.Errorf("a node without links was sent %v", push)
			}
		}
		if len(pushes) == 0 {
			t.Error("a node without links was asked for nothing")
		}
	})
}

// A node that has registered anew may have dropped names while it had no stream. When
// the leader changes before it has read the lists, the next one does.
func TestANewLeaderReadsTheListsOfWhoRegisteredJustBefore(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		n1, n2 := w.Join("a", "n1"), w.Join("a", "n2")
		w.Join("b", "n")
		x := world.Name("x")
		w.Settle()
		unlinked := n2
		if w.Link("a", "b").PeerOf("b/n") == n2.ID() {
			unlinked = n1
		}
		unlinked.Announce(x)
		w.Settle()
		w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if call.NodeID != unlinked.ID() || call.Command != nil {
				return nil
			}
			return func(*southbound.Answer) { bubble.Pass(10 * time.Second) }
		})
		unlinked.CloseStream()
		unlinked.Withdraw(x)
		bubble.Pass(3 * time.Second)
		w.Resign()
		w.Taps.Set(nil)
		bubble.Pass(20 * time.Second)
		if _, found := w.View().NameRecord(world.Key(x)); !found {
			t.Fatal("the lists were read before")
		}
		w.Lead()
		w.Eventually("the name is gone", time.Minute, func() error {
			if _, found := w.View().NameRecord(world.Key(x)); found {
				return errors.New("the name is announced")
			}
			return nil
		})
		w.Settle()
	})
}

// The lists of many nodes that registered just before a leader began are all read, but not
// all at once.
func TestANewLeaderSpreadsTheListsOfWhoRegisteredJustBefore(t *testing.T) {
	world.Run(t, rareSweeps, func(t *testing.T, w *world.World) {
		const nodes = 60
		var ids []string
		for i := range nodes {
			ids = append(ids, w.Join("a", fmt.Sprint("n", i)).ID())
		}
		bubble.Pass(10 * time.Second)
		w.Resign()
		w.Taps.Record()
		w.Lead()
		read := func() (count int) {
			for _, id := range ids {
				if listed(w, id) == nil {
					count++
				}
			}
			return count
		}
		bubble.Pass(10 * time.Second)
		if count := read(); count < nodes/10 || count > nodes/2 {
			t.Errorf("in the first third of the time the lists of %d of %d nodes were read", count, nodes)
		}
		bubble.Pass(21 * time.Second)
		if count := read(); count != nodes {
			t.Errorf("the lists of %d of %d nodes were read", count, nodes)
		}
	})
}

// A burst that no leader heard of is not forgotten.
func TestANewLeaderReadsTheListsBehindABurst(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a := w.Join("a", "n")
		w.Settle()
		w.Resign()
		for i := range 70 { // a burst has more than 64 messages
			a.Announce(world.Name(fmt.Sprint(i)))
			bubble.Pass(time.Millisecond) // so that the node drops nothing
		}
		bubble.Pass(time.Minute)
		w.Taps.Record()
		w.Lead()
		w.Eventually("the lists are read", time.Minute, func() error { return listed(w, a.ID()) })
		w.Settle()
	})
}

// The names that a node without links announces are compared with its list by a sweep:
// a new leader's first ten read the routes of each node once.
func TestSweepsOfANewLeaderReadTheRoutesOfEachNode(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		var ids []string
		for i := range 20 {
			node := w.Join("a", fmt.Sprint("n", i))
			ids = append(ids, node.ID())
		}
		bubble.Pass(2 * time.Minute) // nobody has registered of late
		w.Resign()
		w.Lead()
		bubble.Pass(time.Second)
		w.Taps.Record()
		read := func() (count int) {
			for _, id := range ids {
				if listed(w, id) == nil {
					count++
				}
			}
			return count
		}
		bubble.Pass(5 * time.Minute)
		if count := read(); count < 5 || count > 15 {
			t.Errorf("the routes of %d of %d nodes were read in half of the time", count, len(ids))
		}
		bubble.Pass(6 * time.Minute)
		if count := read(); count != len(ids) {
			t.Errorf("the routes of %d of %d nodes were read", count, len(ids))
		}
	})
}

// A new leader knows of no node what it holds. It sends none a command before it has
// read the node's lists, also while these wait for the lists of others: a route that is
// set a second time cannot be deleted any more (protocol E4).
func TestANewLeaderSendsNothingBeforeTheLists(t *testing.T) {
	suite.Long(t)
	world.Run(t, noSweep(world.Options{Topology: []*slimcppb.Segment{world.Segment("star", "hub~*")}}), func(t *testing.T, w *world.World) {
		const groups = 40 // more than are listed at once
		hub := w.Join("hub", "n")
		hub.Announce(world.Name("x"))
		for i := range groups {
			w.Join(fmt.Sprint("g", i), "n")
		}
		w.Settle()
		w.Resign()
		var mu sync.Mutex
		read := map[string]bool{}
		w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			mu.Lock()
			defer mu.Unlock()
			if call.Command != nil && !read[call.NodeID] {
				t.Errorf("%s was sent a command before its lists were read: %v", call.NodeID, call.Command)
			}
			if !call.ListRoutes {
				return nil
			}
			return func(*southbound.Answer) {
				bubble.Pass(time.Second) // so the other lists wait for their turn
				mu.Lock()
				defer mu.Unlock()
				read[call.NodeID] = true
			}
		})
		w.Lead()
		hub.Announce(world.Name("y"))
		w.Converge()
		if doubled := w.Network.Duplicates(); len(doubled) > 0 {
			t.Errorf("%d routes were set twice", len(doubled))
		}
		hub.Withdraw(world.Name("x"))
		w.Settle()
		w.Taps.Set(nil)
	})
}

// A node drops some of what it has to say when that is much at once (protocol N8).
func TestListsAreReadBehindABurst(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		const names = 70 // a burst has more than 64 messages
		a := w.Join("a", "n")
		w.Settle() // what was announced before would be doubted when it is withdrawn
		for i := range names {
			a.Announce(world.Name(fmt.Sprint(i)))
			bubble.Pass(time.Millisecond) // so that the node drops nothing
		}
		w.Settle()
		w.Taps.Record()
		for i := range names {
			a.Withdraw(world.Name(fmt.Sprint(i)))
			bubble.Pass(time.Millisecond)
		}
		w.Eventually("the lists are read", time.Minute, func() error { return listed(w, a.ID()) })
		w.Settle()
	})
}

// A node keeps 128 messages for a stream that does not take them, and drops the others:
// what is lost is found without a sweep, however few of them came (protocol N8).
func TestNamesThatANodeDroppedAreFound(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // the stream is served when the node has said everything
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a := w.Join("a", "n")
		w.Join("b", "n")
		w.Settle()
		names, known := 0, 0
		for known == names && names < 6000 {
			for range 300 {
				a.Announce(world.Name(fmt.Sprint(names)))
				names++
			}
			synctest.Wait()
			bubble.Pass(100 * time.Millisecond)
			known = w.View().NameCount()
		}
		if known == names {
			t.Fatal("the node dropped nothing")
		}
		w.Eventually("all names are known", 5*time.Second, func() error {
			if known := w.View().NameCount(); known < names {
				return fmt.Errorf("%d of %d", known, names)
			}
			return nil
		})
		w.Settle()
	})
}

// The accepting end of a link that is dialled again may be too busy to say that it lost
// the former connection. Its routes are set over the new one all the same.
func TestRoutesAreSetOverALinkThatWasMadeAgain(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a, b := w.Join("a", "n", world.NoExternal), w.Join("b", "n")
		x := world.Name("x")
		a.Announce(x)
		w.Settle()
		session, _ := w.Record(b.ID()).CommandSession()
		dropped := false
		w.Replica().Refuse(func(command *slimcppb.Command) error {
			announce := command.GetAnnounce()
			if announce == nil || announce.GetSession().GetCounter() != session.Name.Counter {
				return nil
			}
			dropped = true
			return cluster.ErrInvalidCommand
		})
		a.CloseStream()
		w.Settle()
		if !dropped {
			t.Error("node b did not say that it lost the connection")
		}
		if at := arrivals(t, w, b.ID(), x, a.ID()); at != 1 {
			t.Errorf("%d arrivals over the new connection", at)
		}
	})
}

// While a node lists two connections of one link no routes are set over it, and the
// lists are read again when the older one has had time to end.
func TestListsAreReadAgainAfterTwoConnectionsOfOneLink(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a, b := w.Join("a", "n"), w.Join("b", "n")
		x, y := world.Name("x"), world.Name("y")
		a.Announce(x)
		b.Announce(x)
		w.Settle()
		link := w.Link("a", "b").ID
		w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if call.NodeID != b.ID() || !call.ListConnections {
				return nil
			}
			return func(answer *southbound.Answer) {
				for _, entry := range answer.Connections {
					if entry.GetLinkId() == link {
						older := proto.CloneOf(entry)
						older.Id += 1000
						answer.Connections = append(answer.Connections, older)
						return
					}
				}
			}
		})
		w.Taps.Record()
		b.Withdraw(x) // another node serves it too, so the lists are read
		bubble.Pass(100 * time.Millisecond)
		if err := listed(w, b.ID()); err != nil {
			t.Fatal(err)
		}
		a.Announce(y)
		bubble.Pass(500 * time.Millisecond)
		for _, command := range w.Taps.Commands(b.ID()) {
			t.Errorf("sent while there were two connections: %v", command)
		}
		w.Taps.Set(nil)
		bubble.Pass(5 * time.Second)
		if at := arrivals(t, w, b.ID(), y, a.ID()); at != 1 {
			t.Errorf("%d arrivals after the older connection ended", at)
		}
		w.Settle()
	})
}

func TestTombstonesAreListedForTheirRetention(t *testing.T) {
	graces := world.DefaultGraces()
	graces.TombstoneMs = 60_000
	world.Run(t, world.Options{Graces: graces}, func(t *testing.T, w *world.World) {
		a := w.Join("a", "n")
		w.Join("b", "n")
		a.Announce(world.Name("x"))
		w.Settle()
		a.Withdraw(world.Name("x"))
		count := func() (n int) {
			for range w.View().Tombstones() {
				n++
			}
			return n
		}
		bubble.Pass(55 * time.Second)
		if n := count(); n != 1 {
			t.Errorf("%d tombstones before the retention is over", n)
		}
		w.Settle()
		if n := count(); n != 0 {
			t.Errorf("%d tombstones for good", n)
		}
	})
}
