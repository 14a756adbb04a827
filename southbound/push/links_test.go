package push_test

import (
	"slices"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// A command dials the endpoints that were reached within the hour, and behind them one other.
// A link that has failed goes alone, and a dead one does not keep the others from their turn.
func TestSelectedLinks(t *testing.T) {
	view := fsm.New().View()
	ago := func(d time.Duration) time.Time { return view.Clock().Add(-d) }
	proven, recent := &fsm.Link{ID: "proven", ReachedAt: ago(time.Minute)}, &fsm.Link{ID: "recent", ReachedAt: ago(time.Hour - 1)}
	old, dead, b, a := &fsm.Link{ID: "0", ReachedAt: ago(time.Hour), Failures: 2}, &fsm.Link{ID: "1", Failures: 7}, &fsm.Link{ID: "3", Failures: 1}, &fsm.Link{ID: "2", Failures: 1}
	fresh, stale := &fsm.Link{ID: "5"}, &fsm.Link{ID: "4", ReachedAt: ago(time.Hour)}
	lost, waiting := &fsm.Link{ID: "6", ReachedAt: ago(time.Minute), Failures: 1}, &fsm.Link{ID: "7", Failures: 900, UpdatedAt: ago(time.Minute)}
	for name, test := range map[string]struct{ links, want []*fsm.Link }{
		"none":                {nil, nil},
		"proven ones":         {[]*fsm.Link{recent, proven}, []*fsm.Link{recent, proven}},
		"proven ones first":   {[]*fsm.Link{fresh, proven, dead, recent}, []*fsm.Link{proven, recent, fresh}},
		"the fewest failures": {[]*fsm.Link{old, dead, b}, []*fsm.Link{b}},
		"as many failures":    {[]*fsm.Link{b, a}, []*fsm.Link{a}},
		"reached long ago":    {[]*fsm.Link{fresh, stale, proven}, []*fsm.Link{proven, stale}},
		"proven, but failed":  {[]*fsm.Link{lost, proven}, []*fsm.Link{proven}},
		"the longest wait":    {[]*fsm.Link{dead, waiting}, []*fsm.Link{waiting}},
	} {
		if got := push.Select(view, test.links); !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", name, ids(got), ids(test.want))
		}
	}
}

func ids(links []*fsm.Link) (ids []string) {
	for _, link := range links {
		ids = append(ids, link.ID)
	}
	return ids
}
