package fsm

import (
	"fmt"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestWhichSegmentsAddTenantsWithoutAGuard(t *testing.T) {
	type segments = []*slimcppb.Segment
	pair := func(a, b string) *slimcppb.Segment { return linksSegment(a+b, [2]string{a, b}) }
	for name, c := range map[string]struct {
		before, after segments
		want          string
	}{
		"two tenants":            {nil, tenantSegments(), "&{[a b]}"},
		"one more":               {tenantSegments(), append(tenantSegments(), pair("hub", "c")), "&{[b c]}"},
		"each that will join":    {nil, segments{linksSegment("of-$group", [2]string{"hub", "$group"})}, "&{[]}"},
		"a segment is split":     {segments{linksSegment("all", [2]string{"hub", "a"}, [2]string{"hub", "b"})}, tenantSegments(), "&{[a b]}"},
		"unchanged":              {tenantSegments(), tenantSegments(), "<nil>"},
		"one fewer":              {append(tenantSegments(), pair("hub", "c")), tenantSegments(), "<nil>"},
		"one segment":            {nil, segments{linksSegment("all", [2]string{"hub", "*"})}, "<nil>"},
		"no link between them":   {nil, segments{pair("a", "b"), pair("c", "d")}, "<nil>"},
		"a segment has them all": {nil, append(tenantSegments(), linksSegment("all", [2]string{"hub", "*"})), "<nil>"},
	} {
		h := newHistoryOf(t, SchemaVersion)
		h.must(topologyCommand(c.before...))
		wanted := fleetWith(NoAuth, nil, c.after...)
		equal(t, name, fmt.Sprint(h.view().UnguardedIn(h.after(configCommand(wanted, "")))), c.want)
		wanted.Guard = &slimcppb.Guard{Report: true}
		equal(t, name+", with a guard", h.view().UnguardedIn(h.after(configCommand(wanted, ""))) == nil, true)
	}
}

func TestOnlyANewTemplateAddsTenants(t *testing.T) {
	h, config := newHistoryOf(t, SchemaVersion), fleetWith(NoAuth, nil)
	config.Topology.SegmentsTemplate = testTemplate
	equal(t, "a new template needs a guard", h.view().UnguardedIn(h.after(configCommand(config, ""))) != nil, true)
	h.must(templateCommand(h, config))
	equal(t, "an unchanged template needs a guard", h.view().UnguardedIn(h.after(configCommand(config, ""))) != nil, false)
}
