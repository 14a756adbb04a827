package reconciler_test

import (
	"testing"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/world"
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
		pass(time.Minute)
		if answer := explainRoute(t, s.World, world.Key(world.Name("x")).String(), "a"); !answer.GetWorks() {
			t.Errorf("of running sessions: %v", answer)
		}
		if answer := explainRoute(t, s.World, "org/ns/x", "a"); answer.GetReason() != slimcppb.Reason_REASON_NODE_DISCONNECTED {
			t.Errorf("of new sessions: %v", answer)
		}
	})
}
