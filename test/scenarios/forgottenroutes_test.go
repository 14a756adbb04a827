package scenarios_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// After a reconnect, a node has forgotten the routes over the links that it accepts, so a full state
// must not repeat them. It does know the route of a name that came while it had no stream, and would
// delete that route if the full state left it out. A new leader tells the two apart as well.
func TestFullStateKeepsTheRouteOfANameThatCameDuringAnOutage(t *testing.T) {
	for _, election := range []bool{false, true} {
		t.Run(fmt.Sprint("election=", election), func(t *testing.T) {
			withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
				s.changes = append(s.changes, withTLS)
				b := s.add("b", "n")
				a := s.add("a", "n", world.NoExternal)
				s.addGroups("c")
				a.Announce(world.Name("before"))
				s.Settle()
				s.Isolate(b, true)
				bubble.Pass(500 * time.Millisecond)
				a.Announce(world.Name("during"))
				bubble.Pass(500 * time.Millisecond)
				s.Isolate(b, false)
				s.Settle()
				if election {
					s.Resign()
					s.Lead()
					s.Settle()
				}

				s.Taps.Record()
				s.SetTopology(world.Segment("all", chain...))
				if s.Settle(); s.Link("b", "c").SourceNode != "b/n" {
					t.Fatal("b does not dial c")
				}
				if removed := b.RoutesRemovedByDials(); removed > 0 {
					t.Errorf("the dial has removed %d routes", removed)
				}
				if slices.ContainsFunc(s.Taps.Commands("b/n"), func(command *controllerpb.ConfigurationCommand) bool {
					return strings.Contains(command.String(), `"before"`)
				}) {
					t.Error("the forgotten route was set again")
				}
			})
		})
	}
}

// An application restarts during a node's outage. Its route looks new, although the node has forgotten
// it, so a full state sets it a second time. Any later leader checks its deletion at once.
func TestRouteThatMayBeOlderThanTheStreamGoesWithItsName(t *testing.T) {
	options := world.Options{Reconciler: reconciler.Options{LongList: 1}}
	withSites(t, options, []string{"a~b"}, func(t *testing.T, s *sites) {
		s.changes = append(s.changes, withTLS)
		b := s.add("b", "n")
		a := s.add("a", "n", world.NoExternal)
		s.addGroups("c")
		name := world.Name("restarted")
		a.Announce(name)
		s.Settle()
		s.Isolate(b, true)
		bubble.Pass(300 * time.Millisecond)
		a.Withdraw(name)
		bubble.Pass(200 * time.Millisecond)
		a.Announce(name)
		bubble.Pass(300 * time.Millisecond)
		s.Isolate(b, false)
		s.Settle()
		elect := func() {
			s.Resign()
			s.Lead()
			s.Settle()
		}
		elect()
		s.SetTopology(world.Segment("all", chain...))
		s.Settle()
		elect()
		bubble.Pass(20 * time.Second)

		a.Withdraw(name)
		bubble.Pass(5 * time.Second)
		s.Network.Node("c/n").Announce(name)
		bubble.Pass(time.Second)
		if share := s.Network.Share("b/n", name); share != 1 {
			t.Errorf("%.0f %% of the messages reach the name's new site", 100*share)
		}
	})
}
