package config_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

func TestRulesForNames(t *testing.T) {
	settings, err := config.Parse("cp.yaml", []byte(`names:
  mode: report
  rules:
    - {match: "$domain/*/*", announce: [$domain, 2021], export: [], prefer: nearest}
    - match: a/b/c
`))
	if err != nil {
		t.Fatal(err)
	}
	got := settings.Names.Proto()
	first, second := got.GetRules()[0], got.GetRules()[1]
	if !got.GetReport() || first.GetMatch() != "$group/*/*" || strings.Join(first.GetAnnounce().GetGroups(), " ") != "$group 2021" ||
		first.GetExport() == nil || !first.GetNearest() || second.GetAnnounce() != nil || second.GetExport() != nil {
		t.Errorf("the rules are %v", got)
	}
	if warnings := strings.Join(settings.Warnings, "\n"); !strings.Contains(warnings, "without topology.registration_auth") {
		t.Errorf("the warnings are %q", warnings)
	}
}

func TestRuleThatOnlyCountsChangesNoRoute(t *testing.T) {
	settings, err := config.Parse("cp.yaml", []byte(`names:
  rules:
    - {match: a/b/counted, min_instances: 2}
    - {match: "a/*/*", announce: [a]}
    - {match: a/b/both, min_instances: 3, prefer: nearest}
`))
	if err != nil {
		t.Fatal(err)
	}
	rules, required := settings.Fleet().GetNames().GetRules(), settings.Fleet().GetRequiredServices()
	if len(rules) != 2 || rules[0].GetMatch() != "a/*/*" || rules[1].GetMatch() != "a/b/both" {
		t.Errorf("the rules are %v", rules)
	}
	minimum := map[string]uint32{}
	for _, service := range required {
		minimum[service.GetService()] = service.GetMinInstances()
	}
	if len(minimum) != 2 || minimum["a/b/counted"] != 2 || minimum["a/b/both"] != 3 {
		t.Errorf("the required services are %v", required)
	}
}

func TestABadRuleIsNamedWithFileAndLine(t *testing.T) {
	for rule, want := range map[string]string{
		`{match: "a/*/c"}`:                      "names.rules[1].match: only trailing parts",
		`{match: "a/*/*"}`:                      `the rule for "a/*/*" matches the same names`,
		`{announce: [a]}`:                       "match: missing",
		`{match: b/c/d, anounce: [a]}`:          "did you mean announce?",
		`{match: b/c/d, announce: a}`:           "a list of groups",
		`{match: b/c/d, export: }`:              "[] for none",
		`{match: b/c/d, announce: [a/b]}`:       "names.rules[1].announce: no group has the name",
		`{match: b/c/d, announce: [“a”]}`:       "curly quotes",
		`{match: b/c/d, announce: [$group]}`:    "whose match begins with it",
		`{match: b/c/d, prefer: local}`:         "any, nearest",
		`{match: b/c/d, min_instances: 0}`:      "min_instances",
		`{match: b/c/d, min_instances: 1.5}`:    "min_instances",
		`{match: b/c/*, min_instances: 1}`:      "names.rules[1].min_instances: the rule must name one service in full",
		`{match: $group/c/d, min_instances: 1}`: "one service in full",
		`{match: b/c, min_instances: 1}`:        "names.rules[1].match",
	} {
		_, err := config.Parse("cp.yaml", []byte("names:\n  rules:\n    - {match: \"a/*/*\"}\n    - "+rule+"\n"))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "cp.yaml:4") {
			t.Errorf("%s: %v, want %q in line 4", rule, err, want)
		}
	}
}

// Ignored, such a section would let every group announce every name.
func TestMisplacedRulesAreRefused(t *testing.T) {
	const rules = `{rules: [{match: "a/*/*", announce: [a]}]}`
	for file, refused := range map[string]bool{
		"name: " + rules: true, "topology: {names: " + rules + "}": true,
		"name: mine": false, "x-names: " + rules: false, "topology: {names: [a]}": false,
	} {
		if _, err := config.Parse("x.yaml", []byte(file)); refused != (err != nil) || refused && !strings.Contains(err.Error(), "belong") {
			t.Errorf("%s: %v", file, err)
		}
	}
}
