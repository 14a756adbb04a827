package scenarios_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func TestUnknownConnections(t *testing.T) {
	foreign := &fsm.Link{ID: "5f3c2b1a-8d4e-4f60-9a7b-1c2d3e4f5a6b", Endpoint: "n.b.example:1"}
	dial := &controllerpb.ConfigurationCommand{
		ConnectionsToCreate: []*controllerpb.Connection{push.Connection(foreign, push.ClientConfig(foreign, nil))},
	}
	for _, detection := range []bool{true, false} {
		t.Run(fmt.Sprintf("orphan detection %v", detection), func(t *testing.T) {
			options := world.Options{}
			options.Reconciler.OrphanDetection = detection
			world.Run(t, options, func(t *testing.T, w *world.World) {
				w.Join("a", "n")
				w.Join("b", "n")
				w.Settle()
				if answer := w.Push("a/n", dial); answer.Err != nil || !answer.Ack.GetConnectionsStatus()[0].GetSuccess() {
					t.Fatalf("dial: %+v", answer)
				}
				bubble.Pass(3 * time.Minute)
				kept := false
				for _, link := range w.Network.Links() {
					kept = kept || link.ID == foreign.ID
				}
				if kept == detection {
					t.Errorf("the connection was kept: %v", kept)
				}
			})
		})
	}
}

func TestLinkOfThisClusterThatNobodyWantsIsRemoved(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.Join("a", "n")
		w.Join("b", "n")
		w.Settle()
		leftover := *w.Link("a", "b")
		leftover.ID = leftover.ID[:len(leftover.ID)-4] + "0000"
		leftover.Endpoint = "n.b.example:1"
		w.Push("a/n", &controllerpb.ConfigurationCommand{
			ConnectionsToCreate: []*controllerpb.Connection{push.Connection(&leftover, push.ClientConfig(&leftover, nil))},
		})
		w.Settle()
	})
}

// dialBehindItsBack makes a node dial node b under a link id, as nobody wants it to.
func dialBehindItsBack(t *testing.T, w *world.World, nodeID, id string) {
	t.Helper()
	link := &fsm.Link{ID: id, Endpoint: "n.b.example:1"}
	answer := w.Push(nodeID, &controllerpb.ConfigurationCommand{
		ConnectionsToCreate: []*controllerpb.Connection{push.Connection(link, push.ClientConfig(link, nil))},
	})
	if acks := answer.Ack.GetConnectionsStatus(); answer.Err != nil || len(acks) != 1 || !acks[0].GetSuccess() {
		t.Fatalf("dial: %+v", answer)
	}
}

// leftover is a link id of this cluster that no link has.
func leftover(w *world.World) string {
	id := w.Link("a", "b").ID
	return id[:len(id)-4] + "0000"
}

// lists is how often a node was asked for both its lists since Record.
func lists(w *world.World, nodeID string) (count int) {
	for _, push := range w.Taps.Pushes(nodeID) {
		if push.Command == nil && !push.Connections {
			count++
		}
	}
	return count
}

// A connection of this cluster that no link has, or that of a deleted one, ends as soon
// as one of its ends claims it. If it is the accepting end, its list names the source.
func TestClaimOfALinkThatNobodyWants(t *testing.T) {
	for _, test := range []struct{ claimant, link string }{
		{"source", "unknown"}, {"other end", "unknown"}, {"other end", "deleted"},
	} {
		t.Run(fmt.Sprintf("by the %s of one that is %s", test.claimant, test.link), func(t *testing.T) {
			world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
				a, b := w.Join("a", "n", world.NoExternal), w.Join("b", "n")
				w.Settle()
				id := leftover(w)
				if test.link == "deleted" {
					id = w.Link("a", "b").ID
					w.SetTopology(world.Segment("default", "a~c"))
					w.Converge()
				}
				if test.claimant == "source" {
					b.LoseClaims(true)
				} else {
					a.LoseClaims(true)
				}
				w.Taps.Record()
				dialBehindItsBack(t, w, "a/n", id)
				w.Eventually("it ends", 3*time.Second, func() error {
					for _, link := range w.Network.Links() {
						if link.ID == id {
							return errors.New("it stands")
						}
					}
					return nil
				})
				if n := lists(w, b.ID()); test.claimant == "source" && n > 0 {
					t.Errorf("the accepting end was listed %d times", n)
				}
				w.Settle()
			})
		})
	}
}

// The source of a leftover is not asked for its lists each time the other end is.
func TestTheSourceOfALeftoverIsNotListedAgainAndAgain(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a, b := w.Join("a", "n"), w.Join("b", "n")
		w.Settle()
		a.LoseClaims(true)
		w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if call.NodeID == a.ID() && call.Command != nil {
				call.Command = &controllerpb.ConfigurationCommand{} // it keeps the connection
			}
			return nil
		})
		id := leftover(w)
		w.Taps.Record()
		dialBehindItsBack(t, w, "a/n", id)
		session, _ := w.Record(b.ID()).CommandSession()
		for i := range 20 {
			result, err := w.Replica().Propose(t.Context(), &slimcppb.Command{Payload: &slimcppb.Command_ClaimLink{ClaimLink: &slimcppb.ClaimLink{
				Session: session.Name.Proto(), Sequence: session.Sequence + uint64(i) + 100, LinkId: id, MessageId: fmt.Sprint(i),
			}}})
			if err != nil || !errors.Is(result.Err, fsm.ErrUnknownLink) {
				t.Fatal(result.Err, err)
			}
			bubble.Pass(100 * time.Millisecond)
		}
		reads := 0 // Every read asks for the connections.
		for _, push := range w.Taps.Pushes(a.ID()) {
			if push.Connections {
				reads++
			}
		}
		if n := lists(w, b.ID()); n < 10 || reads < 2 || reads > 4 {
			t.Errorf("the accepting end was listed %d times in two seconds, the source %d times", n, reads)
		}
		w.Taps.Set(nil)
		a.CloseStream()
		w.Settle()
	})
}

// A list names the source without its group, and the first pod of each site may be called slim-0.
func TestALeftoverCostsTheNamesakesOfItsSourceNoRouteList(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		source, namesake := w.Join("a", "n"), w.Join("c", "n")
		w.Join("b", "n")
		w.Settle()
		source.LoseClaims(true)
		w.Taps.Record()
		dialBehindItsBack(t, w, source.ID(), leftover(w))
		if bubble.Pass(3 * time.Second); lists(w, namesake.ID()) > 0 {
			t.Errorf("a node of another group was listed %d times", lists(w, namesake.ID()))
		}
		w.Settle()
	})
}

// Of two leftovers that come shortly one after the other, from different nodes, both end.
func TestTwoLeftoversInASecond(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		for _, group := range []string{"a", "b", "c"} {
			w.Join(group, "n")
		}
		w.Settle()
		for i, group := range []string{"a", "c"} {
			source := w.Network.Node(group + "/n")
			source.LoseClaims(true)
			id := w.Link(group, "b").ID
			dialBehindItsBack(t, w, source.ID(), id[:len(id)-4]+fmt.Sprintf("000%d", i))
			bubble.Pass(300 * time.Millisecond)
		}
		bubble.Pass(3 * time.Second)
		for _, link := range w.Network.Links() {
			if strings.HasSuffix(link.ID, "0000") || strings.HasSuffix(link.ID, "0001") {
				t.Errorf("%v stands", link)
			}
		}
		w.Settle()
	})
}

// A connection that others made concerns nobody: a new leader reads all lists once.
func TestForeignConnectionsMakeNoListsMore(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a, b := w.Join("a", "n"), w.Join("b", "n")
		w.Settle()
		dialBehindItsBack(t, w, "a/n", "5f3c2b1a-8d4e-4f60-9a7b-1c2d3e4f5a6b")
		bubble.Pass(10 * time.Second)
		w.Resign()
		w.Taps.Record()
		w.Lead()
		bubble.Pass(10 * time.Second)
		if n, m := lists(w, a.ID()), lists(w, b.ID()); n != 1 || m != 1 {
			t.Errorf("the source was listed %d times, the accepting end %d times", n, m)
		}
	})
}
