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
}

// Proto returns the rules in the form of the fleet configuration, or nil if there are none.
func (n Names) Proto() *slimcppb.NameRules {
	if len(n.Rules) == 0 {
		return nil
	}
	list := func(groups []string) *slimcppb.GroupList {
		if groups == nil {
			return nil
		}
		return &slimcppb.GroupList{Groups: groups}
	}
	rules := &slimcppb.NameRules{Report: n.Report}
	for _, rule := range n.Rules {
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
		meaning: "list of `{match, announce, export, prefer}`: " +
			"[who may announce a name, and who gets routes to it](tenants.md#rules)",
	}}
}

// decode decodes the name rules. An unknown key is an error, since ignoring it could leave a rule open
// to every group.
func (n *Names) decode(v value) {
	before := len(v.problems)
	found := v.decodeStrictMap(n.keys().fields())
	if len(v.problems) > before {
		return
	}
	_, problems := namerules.Compile(n.Proto(), checkRuleGroup)
	for _, problem := range problems[:min(len(problems), maxProblems)] {
		rule := found.keys["rules"].item(problem.RuleIndex).readObject()
		rule.failAt(problem.Key, problem.Err.Error())
	}
}

func (n *Names) decodeRules(v value) {
	if !v.isNull() {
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
	})
	found.require("match", `three parts, such as "acme/pay/*"`)
	rule.Match = normalizePlaceholder(rule.Match)
	return rule
}

func ruleGroups(to *[]string) decodeFunc {
	const accepted = `a list of groups, [] for none, or ["*"] for every group`
	return func(v value) {
		if v.isNull() { // null is ambiguous: it could mean no group or every group
			v.rejectValue(accepted, false)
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
