package config

import (
	"fmt"
	"strings"

	"github.com/slim-cp/slim-cp/internal/config/namerules"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Names are the rules for who may announce a name, and who gets routes to it.
type Names struct {
	// Report is true if the rules only report what they would reject, and change no route.
	Report bool
	// Rules is nil if the file has no list of rules, and empty if that list is.
	Rules []NameRule
}

// NameRule is one rule for names. A nil list stands for every group.
type NameRule struct {
	Match            string
	Announce, Export []string
	Nearest          bool
	// MinInstances is how many instances the service must have, or 0.
	MinInstances uint32
}

// onlyCounts reports whether the rule has nothing but MinInstances. Such a rule leaves the service under
// the wider rule that matches it, or requiring a service would open it to every group.
func (r NameRule) onlyCounts() bool {
	return r.MinInstances > 0 && r.Announce == nil && r.Export == nil && !r.Nearest
}

// indexesOf returns the positions of the rules that pass a test.
func (n Names) indexesOf(passes func(NameRule) bool) (indexes []int) {
	for i, rule := range n.Rules {
		if passes(rule) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func (n Names) routingRules() []int {
	return n.indexesOf(func(rule NameRule) bool { return !rule.onlyCounts() })
}

func (n Names) countingRules() []int {
	return n.indexesOf(func(rule NameRule) bool { return rule.MinInstances > 0 })
}

// requiredServices returns the services that must run, in the order of their rules.
func (n Names) requiredServices() (services []*slimcppb.RequiredService) {
	for _, i := range n.countingRules() {
		services = append(services, &slimcppb.RequiredService{Service: n.Rules[i].Match, MinInstances: n.Rules[i].MinInstances})
	}
	return services
}

// Proto returns the rules in the form of the fleet configuration, or nil if there are none.
func (n Names) Proto() *slimcppb.NameRules {
	if len(n.routingRules()) == 0 {
		return nil
	}
	list := func(groups []string) *slimcppb.GroupList {
		if groups == nil {
			return nil
		}
		return &slimcppb.GroupList{Groups: groups}
	}
	rules := &slimcppb.NameRules{Report: n.Report}
	for _, i := range n.routingRules() {
		rule := n.Rules[i]
		rules.Rules = append(rules.Rules, &slimcppb.NameRule{
			Match: rule.Match, Announce: list(rule.Announce), Export: list(rule.Export), Nearest: rule.Nearest,
		})
	}
	return rules
}

func (n *Names) keys() table {
	return table{{
		name: "mode", decode: choice(&n.Report, map[string]bool{"enforce": false, "report": true}),
		byDefault: "`enforce`",
		meaning:   "or `report`, which shows what the [rules](tenants.md) would refuse and changes no route",
	}, {
		name: "rules", decode: n.decodeRules,
		byDefault: "none",
		meaning: "list of `{match, announce, export, prefer, min_instances}`: " +
			"[who may announce a name, who gets routes to it, and which services must run](tenants.md#rules)",
	}}
}

// decode decodes the name rules. An unknown key is an error, since ignoring it could leave a rule open
// to every group.
func (n *Names) decode(v value) {
	before := len(v.Problems)
	found := v.decodeStrictMap(n.keys().fields())
	if len(v.Problems) > before {
		return
	}
	report := func(problems []namerules.Problem, indexes []int) {
		for _, problem := range problems[:min(len(problems), maxProblems)] {
			rule := value{v.decoder, found.keys["rules"].Item(indexes[problem.RuleIndex])}.readObject()
			rule.failAt(problem.Key, problem.Err.Error())
		}
	}
	_, problems := namerules.Compile(n.Proto(), checkRuleGroup)
	if report(problems, n.routingRules()); len(problems) == 0 {
		report(namerules.CheckRequired(n.requiredServices()), n.countingRules())
	}
}

func (n *Names) decodeRules(v value) {
	if !v.IsNull() {
		n.Rules = []NameRule{}
	}
	v.list("a list of rules {match: …, announce: […]}", func(item value) { n.Rules = append(n.Rules, item.nameRule()) })
}

func (v value) nameRule() (rule NameRule) {
	found := v.decodeStrictMap(fields{
		"match":    anyStr(&rule.Match),
		"announce": ruleGroups(&rule.Announce),
		"export":   ruleGroups(&rule.Export),
		"prefer":   choice(&rule.Nearest, map[string]bool{"any": false, "nearest": true}),

		"min_instances": positiveInt(&rule.MinInstances),
	})
	found.require("match", `three parts, such as "acme/pay/*"`)
	rule.Match = normalizePlaceholder(rule.Match)
	return rule
}

func ruleGroups(to *[]string) decodeFunc {
	const accepted = `a list of groups, [] for none, or ["*"] for every group`
	return func(v value) {
		if v.IsNull() { // null is ambiguous: it could mean no group or every group
			v.Reject(accepted, false)
			return
		}
		*to = []string{}
		v.list(accepted, func(item value) {
			var name string
			anyName(&name)(item)
			*to = append(*to, normalizePlaceholder(name))
		})
	}
}

func checkRuleGroup(name string) error {
	if !validGroup(name) || strings.ContainsFunc(name, namerules.IsInvisibleOrCurly) || strings.TrimSpace(name) != name {
		return fmt.Errorf("no group has the name %+.80q: accepted: %s, without curly quotes or characters that cannot be seen", name, acceptedGroup)
	}
	return nil
}
