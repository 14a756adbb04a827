package northbound

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func (f *fleet) duties() string {
	var all []string
	hubs := diagnose.Hubs(f.view())
	for _, group := range slices.Sorted(maps.Keys(hubs)) {
		all = append(all, strings.Join(strings.Fields(group+" "+hubs[group].Mark+" "+hubs[group].Duty), " "))
	}
	return strings.Join(all, ", ")
}

func TestDutiesOfTwoHubs(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*fleet)
		want   string
	}{
		"all is well":                 {func(*fleet) {}, "h carries, i spare"},
		"no site has a name":          {func(f *fleet) { f.withdraw("a/1", "a"); f.withdraw("b/1", "b"); f.withdraw("c/1", "c") }, "h carries, i spare"},
		"the first site is down":      {func(f *fleet) { f.remove("a/1") }, "h carries, i spare"},
		"the first hub is drained":    {func(f *fleet) { f.drain("h/1") }, "h drained, i carries"},
		"the spare is drained":        {func(f *fleet) { f.drain("i/1") }, "h carries, i drained"},
		"both are drained":            {func(f *fleet) { f.drain("h/1"); f.drain("i/1") }, "h drained, i drained carries"},
		"only a drained hub is left":  {func(f *fleet) { f.drain("h/1"); f.remove("i/1") }, "h drained carries, i down"},
		"one of two nodes is drained": {func(f *fleet) { f.register("h/2", inner()); f.drain("h/2") }, "h carries, i spare"},
		"a hub has stepped aside":     {func(f *fleet) { f.do(&slimcppb.StepAside{Session: f.sessions["h/1"].name}) }, "h aside, i carries"},
		"a hub has just died":         {func(f *fleet) { f.lose("h/1") }, "h down carries, i spare"},
		"routes avoid a dead hub":     {func(f *fleet) { f.lose("h/1"); f.avoid("h/1") }, "h down, i carries"},
		"a hub has departed":          {func(f *fleet) { f.remove("h/1") }, "h down, i carries"},
		"a hub is cut off":            {func(f *fleet) { f.cutOff("h/1") }, "h cut off carries, i spare"},
		"a site has lost one hub":     {func(f *fleet) { f.failLink("c", "h") }, "h carries, i carries"},
		"routes avoid both dead hubs": {func(f *fleet) {
			f.lose("h/1")
			f.lose("i/1")
			f.avoid("h/1")
			f.avoid("i/1")
		}, "h down, i down"},
		"the spare has lost its sites": {func(f *fleet) {
			f.failLink("a", "i")
			f.failLink("b", "i")
		}, "h carries, i"},
	} {
		t.Run(name, func(t *testing.T) {
			f := hubFleet(t, "h i a b c", bothHubs())
			if c.change(f); f.duties() != c.want {
				t.Errorf("got %q, want %q", f.duties(), c.want)
			}
		})
	}
}

func TestDutiesInOtherTopologies(t *testing.T) {
	twoOfOneTenant := spokes("acme", "i", "a", "b")
	for name, c := range map[string]struct {
		fleet *fleet
		want  string
	}{
		"one hub":             {oneHub(t), "h carries"},
		"one site":            {hubFleet(t, "h i a", bothHubs()), "h, i"},
		"tenants":             {hubFleet(t, "h i a b", tenantSegments()), "h apart, i apart"},
		"a tenant with sites": {hubFleet(t, "h i a b c", twoOfOneTenant, spokes("globex", "c", "h"), spokes("initech", "a", "h")), "h apart, i carries"},
		"a chain":             {hubFleet(t, "h i a b", chainOf("ahib")), "h carries, i carries"},
		"a mesh":              {hubFleet(t, "h i", mesh()), ""},
	} {
		if got := c.fleet.duties(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func BenchmarkDutiesOfAThousandGroups(b *testing.B) {
	groups := "h i"
	for n := range 998 {
		groups += fmt.Sprint(" site-", n)
	}
	f := hubFleet(b, groups, bothHubs())
	for b.Loop() {
		diagnose.Hubs(f.view())
	}
}
