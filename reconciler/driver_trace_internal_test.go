package reconciler

import (
	"testing"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestANewLinkAddsNothingToTheTraceOfAnOldName(t *testing.T) {
	for name, test := range map[string]struct {
		happen func(*lagging)
		traces int
	}{
		"the name is newer": {func(l *lagging) { l.claim(1); l.change(2, &slimcppb.NameChange{}) }, 1},
		"the link is newer": {func(l *lagging) { l.change(1, &slimcppb.NameChange{}); l.claim(2) }, 0},
	} {
		lag(t, func(l *lagging) {
			l.dialled()
			test.happen(l)
			link, _ := l.pair()
			command := &controllerpb.ConfigurationCommand{RoutesToSet: []*controllerpb.Route{{Name: timerName.Wire(), LinkId: &link.ID}}}
			if got := causesOfCommand(l.store.View(), link.SourceNode, command); len(got) != test.traces {
				l.t.Errorf("%s: the command is traced to %v", name, got)
			}
		})
	}
}
