package fleetdoc

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/config/namerules"
	"github.com/slim-cp/slim-cp/internal/text/nearest"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// UnmatchedRuleWarnings warns about rules that match no announced name, but nearly match a name that no
// other rule protects. Such a rule fails open: with Acme/Pay/*, anybody may announce acme/pay/ledger.
// It also warns about rules that use another system's wildcards, which fail open too.
func UnmatchedRuleWarnings(view *fsm.View, rules *slimcppb.NameRules) (warnings []string) {
	set, _ := namerules.Compile(rules, func(string) error { return nil }) // Invalid rules are reported elsewhere.
	if set == nil {
		return nil
	}
	used, open := map[string]bool{}, map[[3]string]bool{}
	for record := range view.Names() {
		name := record.Name
		rule := set.Find(name.C0, name.C1, name.C2)
		if rule != nil {
			used[rule.Pattern] = true
		}
		if rule == nil || rule.Pattern == "*/*/*" {
			open[[3]string{name.C0, name.C1, name.C2}] = true
		}
	}
	byShape, tried := map[[3]bool]map[string]string{}, 0
	for _, rule := range rules.GetRules() {
		match, parts := rule.GetMatch(), strings.Split(rule.GetMatch(), "/")
		if used[match] || len(parts) != 3 || len(warnings) == maxWarnings {
			continue
		}
		if part, found := namerules.ForeignWildcard(match); found {
			warnings = append(warnings, fmt.Sprintf(`rule %s matches no name: %q is taken literally, and the only wildcard is "*"`, match, part))
			continue
		}
		shape := [3]bool{parts[0] == "*" || parts[0] == config.GroupTemplate, parts[1] == "*", parts[2] == "*"}
		if byShape[shape] == nil {
			byShape[shape] = patternsOf(open, shape)
		}
		own := patternOf([3]string(parts), shape)
		meant := byShape[shape][strings.ToLower(own)]
		if tried++; meant == "" && tried <= maxWarnings { // Limit the searches for typos, since each reads all names.
			meant = nearest.Match(own, slices.Values(slices.Sorted(maps.Values(byShape[shape]))))
		}
		if meant != "" && meant != own {
			warnings = append(warnings, fmt.Sprintf("rule %s matches no name, and no rule protects %.300q: did you mean that?", match, meant))
		}
	}
	return warnings
}

// patternsOf turns each name into a pattern, by replacing with "*" the components for which wild is
// true. It maps the lower-case form of each pattern to the pattern.
func patternsOf(names map[[3]string]bool, wild [3]bool) map[string]string {
	patterns := map[string]string{}
	for name := range names {
		pattern := patternOf(name, wild)
		patterns[strings.ToLower(pattern)] = max(pattern, patterns[strings.ToLower(pattern)])
	}
	return patterns
}

func patternOf(name [3]string, wild [3]bool) string {
	for i := range name {
		if wild[i] {
			name[i] = "*"
		}
	}
	return strings.Join(name[:], "/")
}
