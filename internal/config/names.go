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
	Rules  []NameRule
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

// decode decodes the name rules. An unknown key is an error, since ignoring it could leave a rule open
// to every group.
func (n *Names) decode(v value) {
	var items []object
	before := len(v.problems)
	v.decodeStrictMap(fields{
		"mode": choice(&n.Report, map[string]bool{"enforce": false, "report": true}),
		"rules": func(v value) {
			v.list("a list of rules {match: …, announce: […]}", func(item value) {
				var rule NameRule
				items = append(items, item.nameRule(&rule))
				n.Rules = append(n.Rules, rule)
			})
		},
	})
	if len(v.problems) > before {
		return
	}
	_, problems := namerules.Compile(n.Proto(), checkRuleGroup)
	for _, problem := range problems[:min(len(problems), maxProblems)] {
		items[problem.RuleIndex].failAt(problem.Key, problem.Err.Error())
	}
}

func (v value) nameRule(rule *NameRule) object {
	found := v.decodeStrictMap(fields{
		"match":    anyStr(&rule.Match),
		"announce": ruleGroups(&rule.Announce),
		"export":   ruleGroups(&rule.Export),
		"prefer":   choice(&rule.Nearest, map[string]bool{"any": false, "nearest": true}),
	})
	found.require("match", `three parts, such as "acme/pay/*"`)
	rule.Match = normalizePlaceholder(rule.Match)
	return found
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
