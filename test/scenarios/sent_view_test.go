package scenarios_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// missing makes a node answer that it has none of the connections over which it is
// told to set routes. before runs while an answer is under way.
func missing(w *world.World, nodeID string, before func()) {
	w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
		routes := call.Command.GetRoutesToSet()
		if call.NodeID != nodeID || len(routes) == 0 {
			return nil
		}
		call.Command = &controllerpb.ConfigurationCommand{}
		return func(answer *southbound.Answer) {
			before()
			answer.Ack = &controllerpb.ConfigurationCommandAck{}
			for _, route := range routes {
				answer.Ack.RoutesStatus = append(answer.Ack.RoutesStatus, &controllerpb.RouteAck{
					Route: route, ErrorMsg: fmt.Sprintf("Connection with link_id %s not found", route.GetLinkId()),
				})
			}
		}
	})
}

// oneLink joins two groups and returns the source of their link and the other end.
func oneLink(w *world.World) (source, other *simulator.Node) {
	a, b := w.Join("a", "n"), w.Join("b", "n")
	w.Settle()
	if w.Link("a", "b").SourceNode == b.ID() {
		return b, a
	}
	return a, b
}

// The refusals of one answer are one statement about the link, also if its source
// registered again between the command and the answer, as all nodes of a replica
// that is killed do.
func TestRefusalsOfOneAnswerCountOnce(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		source, other := oneLink(w)
		id := w.Link("a", "b").ID
		refused := 0
		missing(w, other.ID(), func() {
			refused++
			w.Taps.Set(nil)
			source.CloseStream()
			bubble.Pass(100 * time.Millisecond) // the source registers again
		})
		for i := range 5 {
			source.Announce(world.Name(fmt.Sprint("x", i)))
		}
		w.Settle()
		if refused != 1 {
			t.Errorf("%d answers were refusals", refused)
		}
		if now := w.Link("a", "b").ID; now != id {
			t.Errorf("link %s became %s", id, now)
		}
	})
}

// What a node says of a connection that its source has lost since proves nothing of
// the one that the source has now.
func TestRefusalsOfAnEarlierConnectionDoNotAddUp(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		source, other := oneLink(w)
		id := w.Link("a", "b").ID
		for i := range 5 {
			done := false
			missing(w, other.ID(), func() {
				done = true
				w.Taps.Set(nil)
				source.CloseStream()
				bubble.Pass(100 * time.Millisecond)
			})
			source.Announce(world.Name(fmt.Sprint("x", i)))
			bubble.Pass(200 * time.Millisecond)
			if !done {
				t.Fatal("no route was refused")
			}
			bubble.Pass(time.Minute)
		}
		w.Settle()
		if now := w.Link("a", "b").ID; now != id {
			t.Errorf("link %s became %s", id, now)
		}
	})
}

// refusals makes a node refuse the routes of a series of commands: each letter is one
// answer, r a refusal, s a refusal during which the source registers again, and . an
// answer of the node itself. It returns when each of them came.
func refusals(w *world.World, nodeID string, source *simulator.Node, series string) (at func() []time.Duration) {
	var mu sync.Mutex
	start := time.Now()
	var times []time.Duration
	w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
		routes := call.Command.GetRoutesToSet()
		mu.Lock()
		defer mu.Unlock()
		if call.NodeID != nodeID || len(routes) == 0 || len(times) == len(series) {
			return nil
		}
		kind := series[len(times)]
		times = append(times, time.Since(start).Round(100*time.Millisecond))
		if kind == '.' {
			return nil
		}
		call.Command = &controllerpb.ConfigurationCommand{}
		return func(answer *southbound.Answer) {
			if kind == 's' {
				source.CloseStream()
				bubble.Pass(100 * time.Millisecond)
			}
			answer.Ack = &controllerpb.ConfigurationCommandAck{}
			for _, route := range routes {
				answer.Ack.RoutesStatus = append(answer.Ack.RoutesStatus, &controllerpb.RouteAck{
					Route: route, ErrorMsg: fmt.Sprintf("Connection with link_id %s not found", route.GetLinkId()),
				})
			}
		}
	})
	return func() []time.Duration {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(times)
	}
}

// Three refusals in a row, of one connection, say that the ends disagree. A route that
// is set in between, and another connection, begin the count anew.
func TestThreeRefusalsInARow(t *testing.T) {
	for _, test := range []struct {
		series   string
		replaced bool
		times    string // of the tries of one name; empty: several names
	}{
		{"rrr", true, "[0s 1s 3s]"},
		{"rr", false, "[0s 1s]"},
		{"rr.rr.rr", false, ""},
		{"rrsrrs", false, ""},
		{"sssss", false, ""},
	} {
		t.Run(test.series, func(t *testing.T) {
			world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
				source, other := oneLink(w)
				id := w.Link("a", "b").ID
				at := refusals(w, other.ID(), source, test.series)
				for i := 0; len(at()) < len(test.series); i++ {
					if i == 10 {
						t.Fatalf("refused at %v", at())
					}
					source.Announce(world.Name(fmt.Sprint("x", i)))
					bubble.Pass(10 * time.Second)
					if test.times != "" && i > 0 {
						t.Fatalf("refused at %v", at())
					}
				}
				w.Settle()
				if now := w.Link("a", "b").ID; (now != id) != test.replaced {
					t.Errorf("link %s became %s", id, now)
				}
				if got := fmt.Sprint(at()); test.times != "" && got != test.times {
					t.Errorf("refused at %s, not at %s", got, test.times)
				}
			})
		})
	}
}

// A node that is away has not lost its links: what others say of them meanwhile does not
// count, and it dials them under their ids when it is back. A sibling takes none of them
// over while nobody departs.
func TestALinkKeepsItsIDWhileItsSourceIsAway(t *testing.T) {
	for name, sibling := range map[string]bool{"alone": false, "with a sibling": true} {
		t.Run(name, func(t *testing.T) {
			options := noSweep(world.Options{Topology: []*slimcppb.Segment{world.Segment("chain", "a~b", "b~c")}})
			world.Run(t, options, func(t *testing.T, w *world.World) {
				c := w.Join("c", "n")
				b := w.Join("b", "n", world.NoExternal)
				w.Join("a", "n")
				w.Settle()
				link := w.Link("a", "b")
				if link.SourceNode != b.ID() {
					t.Fatalf("link is from %s", link.SourceNode)
				}
				if sibling {
					w.Join("b", "sibling", world.NoExternal)
					w.Settle()
					w.Resign()
					w.Lead() // nobody departs for ten seconds
					bubble.Pass(time.Second)
				}
				b.Kill()
				for i := range 8 {
					c.Announce(world.Name(fmt.Sprint(i)))
					bubble.Pass(time.Second)
				}
				w.Start(b)
				w.Settle()
				if now := w.Link("a", "b").ID; now != link.ID {
					t.Errorf("link %s became %s", link.ID, now)
				}
			})
		})
	}
}
