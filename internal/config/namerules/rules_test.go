package namerules

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func compile(rules ...*slimcppb.NameRule) (*Set, []Problem) {
	return Compile(&slimcppb.NameRules{Rules: rules}, func(group string) error {
		if group == "" {
			return errors.New("group is empty")
		}
		return nil
	})
}

func groups(names ...string) *slimcppb.GroupList { return &slimcppb.GroupList{Groups: names} }

func TestTheRuleWithMostFixedPartsCountsInAnyOrder(t *testing.T) {
	patterns := []string{"acme/*/*", "acme/pay/*", "acme/pay/ledger", "$group/*/*", "$group/rooms/*", "$group/pay/*", "$group/pay/log"}
	rapid.Check(t, func(t *rapid.T) {
		var rules []*slimcppb.NameRule
		for _, match := range rapid.Permutation(patterns).Draw(t, "order") {
			rules = append(rules, &slimcppb.NameRule{Match: match})
		}
		set, problems := compile(rules...)
		if len(problems) > 0 {
			t.Fatal(problems)
		}
		for name, want := range map[string]string{
			"acme/x/y": "acme/*/*", "acme/pay/y": "acme/pay/*", "acme/pay/ledger": "acme/pay/ledger", "acme/rooms/y": "$group/rooms/*",
			"acme/pay/log": "$group/pay/log", "other/x/y": "$group/*/*", "other/pay/ledger": "$group/pay/*", "//": "$group/*/*",
		} {
			parts := strings.Split(name, "/")
			if got := set.Find(parts[0], parts[1], parts[2]); got.Pattern != want {
				t.Errorf("%s: rule %s, want %s", name, got.Pattern, want)
			}
		}
	})
}

func TestANameMayHaveNoRule(t *testing.T) {
	set, _ := compile(&slimcppb.NameRule{Match: "acme/pay/*"})
	none, _ := compile()
	if set.Find("acme", "other", "x") != nil || set.Find("acme", "*", "*") != nil || none.Find("a", "b", "c") != nil || none.Enforced() {
		t.Error("a rule was found")
	}
	set, _ = compile(&slimcppb.NameRule{Match: "acme/pay/*"}, &slimcppb.NameRule{Match: "*/*/*"})
	if got := set.Find("acme", "other", "x"); got.Pattern != "*/*/*" {
		t.Errorf("rule %s", got.Pattern)
	}
}

func TestListsOfGroups(t *testing.T) {
	set, _ := compile(
		&slimcppb.NameRule{Match: "$group/*/*", Announce: groups("z", OwnerPlaceholder, "a"), Export: groups()},
		&slimcppb.NameRule{Match: "open/*/*", Announce: groups(Wildcard), Export: groups("b")},
	)
	owned, open := set.Find("m", "", ""), set.Find("open", "", "")
	if list, limited := owned.AllowedAnnouncers("m"); !limited || !slices.Equal(list, []string{"a", "m", "z"}) {
		t.Errorf("announcers %v", list)
	}
	if !owned.MayAnnounce("m", "m") || !owned.MayAnnounce("m", "z") || owned.MayAnnounce("m", "b") || !owned.HasExportList() {
		t.Error("the lists of the owner's rule are wrong")
	}
	if !open.MayAnnounce("open", "x") || !slices.Equal(set.FirstPartsExportedTo("b"), []string{"open"}) || set.FirstPartsExportedTo("a") != nil {
		t.Error("the lists of the open rule are wrong")
	}
}

func TestBadRulesAreNamed(t *testing.T) {
	match := func(patterns ...string) (rules []*slimcppb.NameRule) {
		for _, pattern := range patterns {
			rules = append(rules, &slimcppb.NameRule{Match: pattern})
		}
		return rules
	}
	var many []string
	for i := range MaxRules + 5 {
		many = append(many, fmt.Sprintf("a/b/%d", i))
	}
	for _, test := range []struct {
		rules []*slimcppb.NameRule
		want  string
	}{
		{match("a/b"), "[0].match: accepted are three parts"},
		{match("a/b/c/d"), "three parts"},
		{match("a/*/c"), "only trailing parts"},
		{match("a//*"), "empty"},
		{match("a/b*/*"), "whole part"},
		{match("a/$group/*"), "whole first part"},
		{match("x-$group/*/*"), "whole first part"},
		{match("a /*/*"), "cannot be seen"},
		{match("“a/b/c”"), "curly quotes"},
		{match("a/" + strings.Repeat("b", 1025) + "/*"), "1025 bytes"},
		{match("a/b/*", "a/b/*"), `[1].match: the rule for "a/b/*" matches the same names`},
		{match("*/*/*", "$group/*/*"), "same names"},
		{match("$group/*/*", "*/*/*"), "same names"},
		{match(many...), "[10000].match: at most 10000"},
		{[]*slimcppb.NameRule{{Match: "a/*/*", Announce: groups(OwnerPlaceholder)}}, "announce: $group is accepted"},
		{[]*slimcppb.NameRule{{Match: "a/*/*", Export: groups("a", Wildcard)}}, "export: \"*\" is every group, and stands alone"},
		{[]*slimcppb.NameRule{{Match: "a/*/*", Export: groups("a*")}}, "not some of"},
		{[]*slimcppb.NameRule{{Match: "a/*/*", Export: groups("")}}, "group is empty"},
	} {
		if _, problems := compile(test.rules...); len(problems) != 1 || !strings.Contains(problems[0].Error(), test.want) {
			t.Errorf("%v, want %q", problems, test.want)
		}
	}
}
