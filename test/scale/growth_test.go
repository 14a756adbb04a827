//go:build e2e

package scale_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// compare runs two fleets in turns, and reports the ratio of their median processor times.
func compare(b *testing.B, cost func(b *testing.B, second bool) float64) {
	const rounds = 3
	var seconds [2][]float64
	for range rounds {
		for i, name := range []string{"first", "second"} {
			b.Run(name, func(b *testing.B) { seconds[i] = append(seconds[i], cost(b, i == 1)) })
		}
	}
	first, second := slices.Sorted(slices.Values(seconds[0])), slices.Sorted(slices.Values(seconds[1]))
	if !b.Failed() {
		fmt.Printf("  %s: %.2f s and %.2f s, ratio %.2f\n", b.Name(), first, second, second[len(second)/2]/first[len(first)/2])
	}
}

// eachTenant joins a text for each group but the hub, which is the first.
func eachTenant(groups int, format string) string {
	var parts []string
	for i := 2; i <= groups; i++ {
		parts = append(parts, fmt.Sprintf(format, i))
	}
	return strings.Join(parts, ", ")
}

// BenchmarkHub compares a hub of 1,500 groups with one of 150, in each way to write it.
func BenchmarkHub(b *testing.B) {
	binaries, err := process.Build()
	if err != nil {
		b.Fatal(err)
	}
	for _, form := range []struct{ name, topology, tenant string }{
		{"star", `links: [{group: group-1, neighbors: ["*"]}]`, ""},
		{"placeholder", `segments: [{name: s-$group, links: [{group: group-1, neighbors: [$group]}]}]`, ""},
		{"template", `segments-template: "{% for g in groups %}{% if g != 'group-1' %}\n- {name: s-{{ g }}, links: [{group: group-1, neighbors: [{{ g }}]}]}\n{% endif %}{% endfor %}"`, ""},
		{"links", `links: [TENANTS]`, "{group: group-1, neighbors: [group-%d]}"},
		{"segments", `segments: [TENANTS]`, "{name: s-%[1]d, links: [{group: group-1, neighbors: [group-%[1]d]}]}"},
	} {
		b.Run(form.name, func(b *testing.B) {
			compare(b, func(b *testing.B, large bool) float64 {
				r := &run{B: b, groups: 150, nodes: 1, replicas: 1}
				if large {
					r.groups = 1500
				}
				r.yaml = "limits: {groups: 5000}\ntopology: {" + strings.Replace(form.topology, "TENANTS", eachTenant(r.groups, form.tenant), 1) + "}\n"
				r.start(binaries)
				r.fleet.Nodes()[0].Announce(simulator.FleetName("hub", 1))
				r.added = 1
				return r.costOfStart()
			})
		})
	}
}

// BenchmarkRules compares the start of a fleet with 10,000 names under 1,000 rules with one without
// rules. Each name has a rule, and all keep their routes.
func BenchmarkRules(b *testing.B) {
	binaries, err := process.Build()
	if err != nil {
		b.Fatal(err)
	}
	var rules []string
	for group := 1; group <= 100; group++ {
		rules = append(rules, fmt.Sprintf(`{match: "org/group-%[1]d/*", announce: [group-%[1]d]}`, group))
		for app := 1; app <= 9; app++ {
			rules = append(rules, fmt.Sprintf(`{match: org/group-%[1]d/app-%d, announce: [group-%[1]d, other], prefer: nearest}`, group, app))
		}
	}
	compare(b, func(b *testing.B, ruled bool) float64 {
		r := &run{B: b, groups: 100, nodes: 1, names: 100, replicas: 1}
		if ruled {
			r.yaml = settings + "names: {rules: [" + strings.Join(rules, ", ") + "]}\n"
		}
		r.start(binaries)
		return r.costOfStart()
	})
}

// costOfStart starts the fleet, and returns the replicas' processor time until it has converged.
func (r *run) costOfStart() float64 {
	idle := r.processorTime()
	if err := cmp.Or(r.fleet.Start(), r.fleet.WaitRegistered(r.Context())); err != nil {
		r.Fatal(err)
	}
	r.converge()
	return r.processorTime() - idle
}
