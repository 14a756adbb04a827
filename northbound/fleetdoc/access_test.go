package fleetdoc

import (
	"fmt"
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestAccessChangesNameEachPartThatDiffers(t *testing.T) {
	type state = slimcppb.GetFleetConfigResponse
	segments := []*slimcppb.Segment{{Name: "acme", Links: []*slimcppb.Adjacency{{Group: "hub", Neighbors: []string{"acme"}}}}}
	var rules []*slimcppb.NameRule
	for i := range maxAccessKeys + 1 {
		rules = append(rules, &slimcppb.NameRule{Match: fmt.Sprintf("t%d/*/*", i)})
	}
	for _, c := range []struct {
		change       func(*state)
		begins, ends string
	}{
		{func(s *state) { s.Config.Guard = &slimcppb.Guard{Trusted: []string{"hub"}} }, "the guard: guard.", "-> (not set)"},
		{func(s *state) { s.Config.Names = &slimcppb.NameRules{Rules: rules} }, "the rules for names: names.", " more"},
		{func(s *state) { s.Config.Topology = &slimcppb.Topology{Segments: segments} }, "the segments: topology.segments[acme]", "-> (not set)"},
		{func(s *state) { s.Config.Topology = &slimcppb.Topology{SegmentsTemplate: "[]"} }, "the segments: topology.segments-template", "-> (not set)"},
		{func(s *state) { s.CommandSegments = segments }, "the segments: topology.segments[acme]", "-> (not set)"},
		{func(s *state) { s.Config.RegistrationAuth = "shared_secret" }, "the authentication of nodes: ", ""},
	} {
		running := &state{Config: Defaults()}
		c.change(running)
		if got := AccessChanges(running, &state{}); len(got) != 1 || !strings.HasPrefix(got[0], c.begins) || !strings.HasSuffix(got[0], c.ends) {
			t.Errorf("got %q, want %q … %q", got, c.begins, c.ends)
		}
		if got := AccessChanges(running, running); got != nil {
			t.Errorf("a state differs from itself in %q", got)
		}
	}
	otherLimits := &state{Config: Defaults()}
	otherLimits.Config.Limits = &slimcppb.Limits{Groups: 7}
	if got := AccessChanges(otherLimits, &state{}); got != nil {
		t.Errorf("a limit counts as access: %q", got)
	}
}
