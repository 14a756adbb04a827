package namerules

import (
	"errors"
	"fmt"
	"strings"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// CheckGuard validates a guard, which may be nil, against the rules. With an error it returns the
// configuration key that is wrong.
func CheckGuard(guard *slimcppb.Guard, rules *Set, checkGroup func(string) error) (key string, err error) {
	if guard == nil {
		return "", nil
	}
	if len(guard.GetTrusted()) == 0 {
		return "trusted", errors.New("no group is trusted, so none would guard: name the hubs")
	}
	for _, group := range guard.GetTrusted() {
		if group == "" || strings.Contains(group, Wildcard) || strings.Contains(group, OwnerPlaceholder) {
			return "trusted", fmt.Errorf("%+.80q is not one group: name each hub", group)
		}
		if err := checkGroup(group); err != nil {
			return "trusted", err
		}
	}
	switch {
	case guard.GetReport():
	case rules.Find("", "", "") == nil: // No pattern has an empty part, so only a rule for all names matches the empty name.
		return "mode", errors.New(`enforce needs a rule for all names, since any tenant may take a name without one: ` +
			`add {match: "$group/*/*", announce: [$group]} to names.rules`)
	case !rules.Enforced():
		return "mode", errors.New("enforce needs enforced rules, and names.mode is report")
	}
	return "", nil
}
