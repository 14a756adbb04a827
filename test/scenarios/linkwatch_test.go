package scenarios_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func TestUnclaimedLinkIsReplaced(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		a := w.Join("a", "n", world.NoExternal)
		w.Settle()
		hidePeers := func(call *southbound.Call) func(*southbound.Answer) {
			return func(answer *southbound.Answer) {
				for _, entry := range answer.Connections {
					entry.PeerNodeId = nil
				}
			}
		}
		w.Taps.Set(hidePeers)
		a.LoseClaims(true)
		b := w.AddNode("b", "n")
		b.LoseClaims(true)
		w.Start(b)
		bubble.Pass(time.Second)
		first := w.Link("a", "b").ID
		bubble.Pass(28 * time.Second)
		if id := w.Link("a", "b").ID; id != first {
			t.Error("the link was replaced before 30 s had passed")
		}
		bubble.Pass(2 * time.Second)
		if id := w.Link("a", "b").ID; id == first {
			t.Error("the link was not replaced 30 s after its dial")
		}
		w.Taps.Set(nil)
		b.LoseClaims(false)
		w.Settle()
	})
}

func TestRedialAfterAReconnectKeepsTheID(t *testing.T) {
	for _, teardown := range []time.Duration{0, 300 * time.Millisecond} {
		t.Run(teardown.String(), func(t *testing.T) {
			world.Run(t, world.Options{Teardown: teardown}, func(t *testing.T, w *world.World) {
				a, b := w.Join("a", "n", world.NoExternal), w.Join("b", "n")
				a.Announce(world.Name("x"))
				b.Announce(world.Name("y"))
				w.Settle()
				id := w.Link("a", "b").ID
				a.CloseStream()
				start := time.Now()
				w.Converge()
				if took := time.Since(start); took > 10*time.Second {
					t.Errorf("it took %v", took)
				}
				if now := w.Link("a", "b").ID; now != id {
					t.Errorf("link %s became %s", id, now)
				}
				w.Settle()
			})
		})
	}
}

func TestDisputedEndIsSettledByTheSource(t *testing.T) {
	claim := func(w *world.World, nodeID, linkID string) {
		session, _ := w.Record(nodeID).CommandSession()
		w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_ClaimLink{ClaimLink: &slimcppb.ClaimLink{
			Session: session.Name.Proto(), Sequence: session.Sequence + 1, LinkId: linkID, MessageId: "m",
		}}})
	}
	setUp := func(w *world.World) *fsm.Link {
		w.Join("a", "n", world.NoExternal)
		w.Join("b", "n1")
		w.Converge()
		w.Join("b", "n2")
		w.Settle()
		return w.Link("a", "b")
	}
	t.Run("the holder is right", func(t *testing.T) {
		world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
			link := setUp(w)
			claim(w, "b/n2", link.ID)
			bubble.Pass(time.Second)
			if now := w.Link("a", "b"); now.ID != link.ID || now.DestNode != "b/n1" || now.DisputedBy != "" {
				t.Errorf("link ends at %s, disputed by %q", now.DestNode, now.DisputedBy)
			}
			w.Settle()
		})
	})
	t.Run("the claimant is right", func(t *testing.T) {
		world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
			link := setUp(w)
			w.Taps.Set(func(*southbound.Call) func(*southbound.Answer) {
				return func(answer *southbound.Answer) {
					for _, entry := range answer.Connections {
						if other := "n2"; entry.GetPeerNodeId() == "n1" {
							entry.PeerNodeId = &other
						}
					}
				}
			})
			claim(w, "b/n2", link.ID)
			bubble.Pass(time.Second)
			if now := w.Link("a", "b"); now.ID != link.ID || now.DestNode != "b/n2" || now.DisputedBy != "" {
				t.Errorf("link ends at %s, disputed by %q", now.DestNode, now.DisputedBy)
			}
		})
	})
}

func TestLostLinkIsFound(t *testing.T) {
	for _, announcer := range []string{"source", "other end"} {
		t.Run("by a route to its "+announcer+" that cannot be set", func(t *testing.T) {
			world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
				source, other := oneLink(w)
				id := w.Link("a", "b").ID
				w.Network.Break(id) // without routes nobody says a word
				if announcer == "source" {
					source.Announce(world.Name("x"))
				} else {
					other.Announce(world.Name("x"))
				}
				start := time.Now()
				w.Converge()
				if took := time.Since(start); took > 2*time.Second {
					t.Errorf("it took %v", took)
				}
				if now := w.Link("a", "b").ID; now != id {
					t.Errorf("link %s became %s", id, now)
				}
				w.Settle()
			})
		})
	}
	t.Run("by withdrawals of names that the node never announced", func(t *testing.T) {
		world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
			w.Join("a", "n").Announce(world.Name("x"))
			w.Join("b", "n").Announce(world.Name("y"))
			w.Settle()
			w.Network.Break(w.Link("a", "b").ID)
			start := time.Now()
			w.Converge()
			if took := time.Since(start); took > 15*time.Second {
				t.Errorf("it took %v", took)
			}
			w.Settle()
		})
	})
	t.Run("by withdrawals at its other end", func(t *testing.T) {
		world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
			source, _ := oneLink(w)
			source.Announce(world.Name("x"))
			w.Settle()
			w.Network.Break(w.Link("a", "b").ID)
			start := time.Now()
			w.Converge()
			if took := time.Since(start); took > 2*time.Second {
				t.Errorf("it took %v", took)
			}
			w.Settle()
		})
	})
	t.Run("by a sweep", func(t *testing.T) {
		world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
			w.Join("a", "n")
			w.Join("b", "n")
			w.Settle()
			w.Network.Break(w.Link("a", "b").ID)
			bubble.Pass(3 * time.Minute)
			if len(w.Network.Links()) != 1 {
				t.Error("three sweeps did not find it")
			}
		})
	})
	t.Run("by nothing if sweeps are disabled", func(t *testing.T) {
		world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
			w.Join("a", "n")
			w.Join("b", "n")
			w.Settle()
			w.Network.Break(w.Link("a", "b").ID)
			w.Taps.Record()
			bubble.Pass(time.Hour)
			if pushes := len(w.Taps.Pushes("a/n")) + len(w.Taps.Pushes("b/n")); pushes > 0 {
				t.Errorf("%d requests were sent", pushes)
			}
		})
	})
}

func TestEndsThatDisagree(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		w.Join("a", "n").Announce(world.Name("x"))
		b := w.Join("b", "n")
		w.Settle()
		old := w.Link("a", "b").ID
		// Node b says that it has no such connection, and lists it.
		w.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
			if call.NodeID != b.ID() || len(call.Command.GetRoutesToSet()) == 0 {
				return nil
			}
			routes := call.Command.GetRoutesToSet()
			call.Command = &controllerpb.ConfigurationCommand{}
			return func(answer *southbound.Answer) {
				answer.Ack = &controllerpb.ConfigurationCommandAck{}
				for _, route := range routes {
					answer.Ack.RoutesStatus = append(answer.Ack.RoutesStatus, &controllerpb.RouteAck{
						Route: route, ErrorMsg: fmt.Sprintf("Connection with link_id %s not found", route.GetLinkId()),
					})
				}
			}
		})
		w.Network.Node("a/n").Announce(world.Name("z"))
		w.Eventually("the link is replaced", time.Minute, func() error {
			if w.Link("a", "b").ID == old {
				return errors.New("it is not")
			}
			return nil
		})
		former, ok := w.View().Link(old)
		if !ok || !strings.Contains(former.StatusMessage, "ends disagree") {
			t.Errorf("the old link says %+v", former)
		}
		w.Taps.Set(nil)
		w.Settle()
	})
}

// The claim of a link's former connection comes late, while its source fails to dial it
// again: the link seems to stand. The source's connections tell that it does not.
func TestAFailedDialIsNotHiddenByALateClaim(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		// The ends are connected before they are linked: what a node says before its
		// first answer does not count as a claim.
		w.SetTopology(world.Segment("default", "a~c", "b~c"))
		a, b := w.Join("a", "n", world.NoExternal), w.Join("b", "n")
		w.Join("c", "n")
		w.Converge()
		w.Replica().Refuse(func(command *slimcppb.Command) error {
			if command.GetClaimLink() != nil {
				return cluster.ErrNoLeader // it is tried again
			}
			return nil
		})
		w.SetTopology(world.Segment("default", "*~*"))
		bubble.Pass(500 * time.Millisecond)
		if link := w.Link("a", "b"); link.Status != fsm.LinkConnecting {
			t.Fatalf("link is %s", link.Status)
		}
		b.RefuseConnections(true)
		a.CloseStream()
		w.Eventually("a dial has failed", 10*time.Second, func() error {
			if link := w.Link("a", "b"); link.Status != fsm.LinkFailed {
				return fmt.Errorf("link is %s", link.Status)
			}
			return nil
		})
		w.Replica().Refuse(nil)
		w.Eventually("the claim is in the log", time.Minute, func() error {
			if link := w.Link("a", "b"); link.DestNode == "" {
				return errors.New("it is not")
			}
			return nil
		})
		bubble.Pass(time.Minute)
		if link := w.Link("a", "b"); link.Status == fsm.LinkApplied {
			t.Errorf("a link without a connection is %s: %+v, %v", link.Status, link, w.Network.Links())
		}
		b.RefuseConnections(false)
		w.Settle()
	})
}
