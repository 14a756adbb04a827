package scenarios_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

const (
	// roundTrip and dialTime are about what real nodes take between two sites.
	roundTrip = 60 * time.Millisecond
	dialTime  = 350 * time.Millisecond
	// sampleStep is how often messages are sent. A wrong order of commands lasts a round trip.
	sampleStep = 20 * time.Millisecond
)

var ring = []string{"a~b", "b~c", "c~d", "d~a"}

// sites is a fleet with the delays of distant sites and without sweeps, in which every node
// has one application, named like the node.
type sites struct {
	*world.World
	t       *testing.T
	changes []func(*simulator.NodeOptions) // of every node
}

// withSites plays a test on a topology of links such as "a~b".
func withSites(t *testing.T, options world.Options, links []string, play func(*testing.T, *sites)) {
	t.Helper()
	options.Topology, options.DialTime = []*slimcppb.Segment{world.Segment("all", links...)}, dialTime
	if options.Log == nil {
		options.Log = modelOutput()
	}
	world.Run(t, noSweep(options), func(t *testing.T, w *world.World) {
		w.Taps.Set(func(*southbound.Call) func(*southbound.Answer) {
			return func(*southbound.Answer) { bubble.Pass(roundTrip) }
		})
		play(t, &sites{World: w, t: t})
	})
}

// onBothKinds plays a test with plain links and with TLS links.
func onBothKinds(t *testing.T, links []string, play func(*testing.T, *sites)) {
	t.Helper()
	t.Run("plain", func(t *testing.T) { withSites(t, world.Options{}, links, play) })
	t.Run("TLS", func(t *testing.T) {
		withSites(t, world.Options{}, links, func(t *testing.T, s *sites) {
			s.changes = append(s.changes, withTLS)
			play(t, s)
		})
	})
}

func withTLS(options *simulator.NodeOptions) { options.TLSRequired = true }

func withServerKeepalive(options *simulator.NodeOptions) { options.ServerKeepalive = 8 * time.Second }

// add starts a node with its application, and gives it the time to register.
func (s *sites) add(group, id string, changes ...func(*simulator.NodeOptions)) *simulator.Node {
	node := s.Join(group, id, append(changes, s.changes...)...)
	node.Announce(world.Name(node.ID()))
	synctest.Wait()
	return node
}

// addGroups starts one node, n, in each group, and waits until the fleet has settled.
func (s *sites) addGroups(groups ...string) {
	for _, group := range groups {
		s.add(group, "n")
	}
	s.Settle()
}

// arrive returns an error unless all messages arrive, both ways, between each two of the nodes.
func (s *sites) arrive(ids ...string) error {
	for _, to := range ids {
		name := world.Name(to)
		for _, from := range ids {
			if share := s.Network.Share(from, name); share < 1 {
				return fmt.Errorf("%.0f %% of the messages from %s to %s arrive", 100*share, from, to)
			}
		}
	}
	return nil
}

// expectGap watches the messages between the nodes for half a minute, or twice the gap. It fails the
// test if one is lost that is sent after the gap.
func (s *sites) expectGap(gap time.Duration, ids ...string) {
	s.t.Helper()
	for began := time.Now(); time.Since(began) < max(30*time.Second, 2*gap); bubble.Pass(sampleStep) {
		synctest.Wait()
		if err := s.arrive(ids...); err != nil && time.Since(began) >= gap {
			s.t.Fatalf("after %v, and the gap may be %v: %v", time.Since(began), gap, err)
		}
	}
}

// gateway returns the node at a group's end of its link with a peer.
func (s *sites) gateway(group, peer string) *simulator.Node {
	return s.Network.Node(s.Link(group, peer).End(group))
}

// other returns the id of a running node of a group other than the given one.
func (s *sites) other(node *simulator.Node) string {
	for id := range s.View().ConnectedMembers(node.Group()) {
		if id != node.ID() {
			return id
		}
	}
	s.t.Fatalf("node %s has no sibling", node.ID())
	return ""
}

// reconnect cuts a node's stream. It can then no longer delete its routes over incoming links.
func (s *sites) reconnect(node *simulator.Node) {
	node.CloseStream()
	bubble.Pass(time.Second)
	s.Settle()
}

func noTestDials() *slimcppb.EnforcedConnection {
	return &slimcppb.EnforcedConnection{NoTestDials: true}
}
