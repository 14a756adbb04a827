package namerules

import (
	"testing"

	"pgregory.net/rapid"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func drawSet(t *rapid.T, label string) *Set {
	patterns := rapid.SampledFrom([]string{"*/*/*", "a/*/*", "a/x/*", "a/x/y", "b/*/*", "$group/*/*", "$group/x/*", "$group/y/y"})
	lists := rapid.SampledFrom([]*slimcppb.GroupList{nil, groups(), groups("a"), groups("a", "b"), groups("*"), groups("$group")})
	var rules []*slimcppb.NameRule
	for _, match := range rapid.SliceOfNDistinct(patterns, 0, 3, rapid.ID).Draw(t, label) {
		rule := &slimcppb.NameRule{Match: match, Announce: lists.Draw(t, "announce"), Export: lists.Draw(t, "export")}
		if _, problems := compile(rule); len(problems) == 0 {
			rules = append(rules, rule)
		}
	}
	set, _ := compile(rules...)
	return set
}

// The oracle asks both sets about each name and group of a small world.
func TestAllowsMoreThanAgreesWithAskingForEachName(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		before, after := drawSet(t, "before"), drawSet(t, "after")
		want := false
		for _, first := range []string{"a", "b", "c"} {
			for _, rest := range [][2]string{{"x", "y"}, {"x", "z"}, {"y", "y"}, {"z", "z"}} {
				old, next := before.Find(first, rest[0], rest[1]), after.Find(first, rest[0], rest[1])
				if old == nil {
					continue
				}
				if next == nil {
					next = &Rule{}
				}
				for _, group := range []string{"a", "b", "c", "d"} {
					want = want || next.announce.has(first, group) && !old.announce.has(first, group) ||
						next.export.has(first, group) && !old.export.has(first, group)
				}
			}
		}
		if pattern, got := after.AllowsMoreThan(before); got != want {
			t.Fatalf("got %v for %q, want %v", got, pattern, want)
		}
	})
}

func TestRulesThatOnlyReportAllowAll(t *testing.T) {
	rules := []*slimcppb.NameRule{{Match: "a/*/*", Export: groups()}}
	enforced, _ := compile(rules...)
	reporting, _ := Compile(&slimcppb.NameRules{Rules: rules, Report: true}, func(string) error { return nil })
	if pattern, more := reporting.AllowsMoreThan(enforced); !more || pattern != "a/*/*" {
		t.Errorf("from enforce to report: %q, %v", pattern, more)
	}
	if _, more := (&Set{}).AllowsMoreThan(reporting); more {
		t.Error("no rules allow more than rules that only report")
	}
}
