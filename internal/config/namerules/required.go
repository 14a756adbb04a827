package namerules

import (
	"errors"
	"fmt"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// CheckRequired returns the problems of the services that must run. A Problem's RuleIndex counts in that list.
func CheckRequired(services []*slimcppb.RequiredService) (problems []Problem) {
	isListed := map[string]bool{}
	for i, required := range services {
		parts, err := literalParts(required.GetService())
		switch {
		case i == MaxRules:
			return append(problems, Problem{i, "match", fmt.Errorf("at most %d rules are accepted", MaxRules)})
		case err != nil:
			problems = append(problems, Problem{i, "match", err})
		case len(parts) < 3 || parts[0] == OwnerPlaceholder:
			problems = append(problems, Problem{i, "min_instances", errors.New(`the rule must name one service in full, without "*" or $group`)})
		case isListed[required.GetService()]:
			problems = append(problems, Problem{i, "match", errors.New("another rule has min_instances for that service: keep one of them")})
		case required.GetMinInstances() == 0:
			problems = append(problems, Problem{i, "min_instances", errors.New("accepted is 1 or more")})
		}
		isListed[required.GetService()] = true
	}
	return problems
}
