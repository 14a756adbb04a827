package scenarios_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// A node announces a name once. If a limit keeps it out, the node's own list brings it in
// when there is room.
func TestLimitLetsANameInWhenThereIsCapacity(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		limit := func(names uint32) {
			config := proto.CloneOf(w.View().Fleet())
			config.Limits = &slimcppb.Limits{NamesPerNode: names}
			w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: config}}})
		}
		limit(1)
		a, b := w.Join("a", "n"), w.Join("b", "n")
		want := func(routes int) {
			t.Helper()
			if bubble.Pass(10 * time.Second); len(world.Routes(b)) != routes {
				t.Fatalf("routes: %v, want %d", world.Routes(b), routes)
			}
		}
		for _, name := range []string{"x", "y", "z"} {
			a.Announce(world.Name(name))
			want(1)
		}
		a.Withdraw(world.Name("x"))
		want(1)
		limit(2)
		want(2)
		w.Settle()
	})
}

// The room comes from another node, so no command of the waiting node's own shows it.
func TestLimitLetsANameInWhenAnotherNodeMakesRoom(t *testing.T) {
	memory := func(w *world.World, names uint64) {
		limit := &slimcppb.NameLimit{Allowed: names, Capacity: 1000, MemoryBytes: 1 << 20}
		w.Apply(&slimcppb.Command{Term: w.View().LeaderTerm(), Payload: &slimcppb.Command_NameLimit{NameLimit: limit}})
	}
	for name, limit := range map[string]func(*world.World, uint64){
		"memory": memory,
		"group": func(w *world.World, names uint64) {
			config := proto.CloneOf(w.View().Fleet())
			config.Limits = &slimcppb.Limits{NamesPerGroup: uint32(names)}
			w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: config}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			options := noSweep(world.Options{})
			options.Reconciler.LongList = 1 // A new leader then reads no routes of a node without links.
			world.Run(t, options, func(t *testing.T, w *world.World) {
				limit(w, 3)
				small, large := w.Join("a", "small"), w.Join("a", "large")
				want := func(names int) {
					t.Helper()
					bubble.Pass(5 * time.Second)
					if got := len(slices.Collect(w.View().NamesOf(large.ID()))); got != names {
						t.Fatalf("%d names are known, want %d", got, names)
					}
				}
				w.Settle()
				for i := range 3 {
					small.Announce(world.Name(fmt.Sprint("small-", i)))
				}
				bubble.Pass(time.Second)
				for i := range 5 {
					large.Announce(world.Name(fmt.Sprint("large-", i)))
				}
				want(0)
				w.Taps.Record()
				if bubble.Pass(time.Minute); len(w.Taps.Pushes(large.ID())) > 2 {
					t.Errorf("a node without room is asked %d times", len(w.Taps.Pushes(large.ID())))
				}
				small.Withdraw(world.Name("small-0"))
				want(1)
				w.Resign()
				w.Lead()
				bubble.Pass(time.Minute)
				small.Withdraw(world.Name("small-1"))
				want(2)
				small.Withdraw(world.Name("small-2"))
				bubble.Pass(time.Millisecond)
				limit(w, 10) // The fleet is not quite full when the limit rises.
				want(5)
				w.Settle()
			})
		})
	}
}

func TestLimitLetsAllNamesInAtOnceThatFit(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	const waiting = 6
	for name, groups := range map[string]int{"in one group": 1, "each in its own group": waiting} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
				config := proto.CloneOf(w.View().Fleet())
				config.Limits = &slimcppb.Limits{NamesPerGroup: uint32(2 * waiting / groups)}
				w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: config}}})
				start := func(kind string) (nodes []*simulator.Node) {
					for i := range waiting {
						node := w.Join(fmt.Sprint("g", i%groups), fmt.Sprint(kind, i))
						node.Announce(world.Name(node.ID() + "-1"))
						node.Announce(world.Name(node.ID() + "-2"))
						nodes = append(nodes, node)
					}
					bubble.Pass(time.Minute)
					return nodes
				}
				inside := start("in")
				start("out")
				// The replica tells of the first room. Only the leader knows who waits for the second.
				for _, ending := range []string{"-1", "-2"} {
					bubble.Pass(30 * time.Minute) // Each sweep finds the same names missing.
					for _, node := range inside {
						node.Withdraw(world.Name(node.ID() + ending))
					}
					if bubble.Pass(3 * time.Second); w.View().NameCount() != 2*waiting {
						t.Errorf("after %s, %d names are known, want %d", ending, w.View().NameCount(), 2*waiting)
					}
				}
				w.Settle()
			})
		})
	}
}
