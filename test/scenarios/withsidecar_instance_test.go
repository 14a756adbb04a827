package scenarios_test

import (
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/findings"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// The accepting end would report the loss of the link. But nobody would report the end of the instance.
func TestExplainTrustsTheLinkOfACutOffSourceButNotItsRuledInstance(t *testing.T) {
	withSites(t, world.Options{}, []string{"a~b"}, func(t *testing.T, s *sites) {
		s.changes = append(s.changes, world.WithSidecar, withServerKeepalive)
		s.addGroups("a")
		source := s.add("b", "n", world.NoExternal)
		source.Announce(world.Name("x"))
		s.SetRules(&slimcppb.NameRule{Match: "org/ns/x", Announce: &slimcppb.GroupList{Groups: []string{"b"}}})
		s.Settle()
		s.Isolate(source, true)
		bubble.Pass(time.Minute)
		if answer := explainRoute(t, s.World, world.Key(world.Name("x")).String(), "a"); !doubtsOnlyTheInstance(answer) {
			t.Errorf("of running sessions: %v", answer)
		}
		if answer := explainRoute(t, s.World, "org/ns/x", "a"); answer.GetReason() != slimcppb.Reason_REASON_NODE_DISCONNECTED {
			t.Errorf("of new sessions: %v", answer)
		}
	})
}

// A node that hung in a dial can connect under a link's id long after the link has gone to its sibling.
func TestALinkIsDownIfItsOnlyConnectionIsNotThatOfItsCutOffSource(t *testing.T) {
	withHold(t, world.Options{}, func(t *testing.T, s *sites, a, _ *simulator.Node) {
		late := s.add("a", "late", world.NoExternal)
		s.Settle()
		link := s.Link("a", "b")
		late.Stall(true)
		go s.Push(late.ID(), &controllerpb.ConfigurationCommand{
			ConnectionsToCreate: []*controllerpb.Connection{push.Connection(link, push.ServerConfig(link, nil))},
		})
		bubble.Pass(time.Second)
		s.Isolate(late, true)
		s.Isolate(a, true)
		late.Stall(false)
		bubble.Pass(dialTime + roundTrip)
		a.Kill()
		bubble.Pass(time.Minute)
		if now, ok := s.View().Link(link.ID); ok && now.Status == fsm.LinkApplied {
			t.Errorf("the link stands from %s, and the connections are %v", now.SourceNode, s.Network.Links())
		}
	})
}

// A cut-off node keeps its route to an instance that has ended, and that route takes first messages.
func TestExplainWarnsOfSessionsThatPassACutOffGroup(t *testing.T) {
	withSites(t, world.Options{}, []string{"hub~*"}, func(t *testing.T, s *sites) {
		s.changes = append(s.changes, world.WithSidecar, withServerKeepalive)
		s.addGroups("hub", "a", "b", "c", "d")
		for _, group := range []string{"a", "b", "c"} {
			s.Network.Node(group + "/n").Announce(instanceIn(group))
		}
		s.Settle()
		s.Isolate(s.Network.Node("hub/n"), true)
		s.Network.Node("c/n").Withdraw(instanceIn("c"))
		bubble.Pass(time.Minute)
		share := s.Network.Share("d/n", simulator.NewName("org", "ns", "svc", ^uint64(0), ^uint64(0)))
		if answer := explainRoute(t, s.World, "org/ns/svc", "d"); share == 1 || answer.GetWorks() {
			t.Errorf("a share of %v arrives, and explain says %v", share, answer)
		}
	})
}

// doubtsOnlyTheInstance reports whether the path is sound, and the instance at its end may have ended.
func doubtsOnlyTheInstance(answer *slimcppb.Explanation) bool {
	doubts := findings.InTheWay(answer)
	return len(doubts) == 1 && strings.Contains(doubts[0].GetCause(), "whether its instance still runs")
}
