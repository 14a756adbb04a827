package watch_test

import (
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func TestAChangedRuleIsAnEventOfTheNamesThatItRefuses(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.Join("a", "n").Announce(world.Name("app"))
		w.Settle()
		history := follow(t, w)
		for _, step := range []struct{ group, want string }{
			{"b", "REFUSED by a/n; a/n is refused: rule org/*/* does not let group a announce it"},
			{"a", "ANNOUNCED by a/n"},
		} {
			watcher := from(history, w.View(), slimcppb.EventKind_EVENT_KIND_NAME)
			w.SetRules(&slimcppb.NameRule{Match: "org/*/*", Announce: &slimcppb.GroupList{Groups: []string{step.group}}})
			responses, err := drain(watcher)
			var got []string
			for _, response := range responses {
				for _, event := range response.GetEvents() {
					got = append(got, event.GetState()+" "+event.GetDetail())
				}
			}
			if err != nil || strings.Join(got, "\n") != step.want {
				t.Errorf("%q, %v, want %q", got, err, step.want)
			}
		}
	})
}
