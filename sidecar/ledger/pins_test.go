package ledger_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

func (r *rig) setPinned(names ...string) {
	sets := routes(new(link), names...)
	for _, set := range sets {
		set.Name.StrName.StrComponent_2 += fsm.PinSuffix
	}
	r.acknowledge(r.command(&controllerpb.ConfigurationCommand{RoutesToSet: sets}), true, names...)
}

func (r *rig) wantPins(names ...string) {
	r.t.Helper()
	pins := r.wholeRecall(&slimcppb.RecallRequest{Pins: true}).GetPins()
	isMissing := func(name string) bool {
		return !slices.Contains(pins.GetRoutes(), brief.Hash(pins.GetSeed(), r.encoded(name), link))
	}
	if pins == nil || len(pins.GetRoutes()) != len(names) || slices.ContainsFunc(names, isMissing) {
		r.t.Errorf("the pins %v are not those of %v", pins, names)
	}
}

func TestRecallHasTheLastTextOfEachRoute(t *testing.T) {
	r := listed(t, nil, []string{"plain"})
	r.wantPins()
	r.setPinned("x", "y", "z")
	r.wantPins("x", "y", "z")
	r.set(true, "x")
	r.wantPins("y", "z")
	r.answerList(r.askForList(), nil, []string{"plain", "x", "y"})
	r.wantPins("y")
	if pins := r.wholeRecall(&slimcppb.RecallRequest{}).GetPins(); pins != nil {
		t.Errorf("nobody has asked for the pins %v", pins)
	}
}

func TestRecallHasAllPinsOrNone(t *testing.T) {
	r := listed(t, nil, nil)
	var names []string
	for i := range 1<<14 + 1 {
		names = append(names, fmt.Sprint(i))
	}
	r.setPinned(names[1:]...)
	if pins := r.wholeRecall(&slimcppb.RecallRequest{Pins: true}).GetPins(); len(pins.GetRoutes()) != len(names)-1 {
		t.Errorf("the recall has %d pins, although all fit", len(pins.GetRoutes()))
	}
	r.setPinned(names[0])
	if pins := r.wholeRecall(&slimcppb.RecallRequest{Pins: true}).GetPins(); pins != nil {
		t.Errorf("the recall has %d pins", len(pins.GetRoutes()))
	}
	r.answerList(r.askForList(), nil, names[:1])
	r.wantPins(names[0])
}
