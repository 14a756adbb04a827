package fsm

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm/topology"
	"github.com/slim-cp/slim-cp/internal/config/namerules"
)

// This file finds what new rules do to running names.

func (c *comparison) compareNames() {
	was, will := c.before.fleet.GetNames(), c.after.fleet.GetNames()
	if proto.Equal(was, will) {
		return
	}
	c.compareAnnouncements()
	c.compareCallers()
	if len(was.GetRules()) > 0 && will == nil {
		c.add(RulesRemoved, "all rules for names")
	} else if pattern, allowsMore := c.after.rules.AllowsMoreThan(c.before.rules); allowsMore {
		c.add(RuleWeakened, pattern)
	}
	c.findNewRulesWithoutNames()
}

// compareAnnouncements finds the announcements that have routes, and that the new rules refuse.
func (c *comparison) compareAnnouncements() {
	reported := map[[2]string]bool{}
	for refusal := range c.after.Refusals() {
		earlier, _ := c.before.RefusalOf(refusal.Name, refusal.Announcer)
		service, group := ServiceOf(refusal.Name), refusal.Announcer.Group
		if key := [2]string{service, group}; refusal.Enforced && !earlier.Enforced && !reported[key] {
			reported[key] = true
			c.add(AnnouncementRefused, fmt.Sprintf("%s of group %s (rule %s)", service, group, refusal.Match))
		}
	}
}

// compareCallers finds the groups in use that the new rules take a name's route from. It compares both sets
// of rules in one topology, since comparePaths reports what the topology takes. It does so in the present
// topology and in the new one: a group keeps a route against the rules only while it is on another's path.
func (c *comparison) compareCallers() {
	groups := c.before.groupsInUse()
	lostCallers, reported := map[[2]Class][]string{}, map[string]bool{}
	for record := range c.after.Names() {
		move := [2]Class{c.before.ClassOf(record), c.after.ClassOf(record)}
		if move[0] == move[1] || move[0].groups != move[1].groups { // compareAnnouncements has the names with other announcers.
			continue
		}
		lost, isKnown := lostCallers[move]
		if !isKnown {
			lost = c.callersLostBetween(move[0], move[1], groups)
			lostCallers[move] = lost
		}
		if service := ServiceOf(record.Name); len(lost) > 0 && !reported[service] {
			reported[service] = true
			c.add(CallersLost, fmt.Sprintf("%s (%s)", service, formatGroups(lost)))
		}
	}
}

// callersLostBetween returns those of the groups that have a name's route now, and lose it if its class changes.
func (c *comparison) callersLostBetween(was, will Class, groups []string) (lost []string) {
	now, withNewRules := c.before.Paths(was), c.before.Paths(will)
	withNewLinks, withBoth := c.after.Paths(was), c.after.Paths(will)
	for _, group := range groups {
		hasRoute := func(paths *topology.Forest) bool { return len(paths.Hops(group)) > 0 }
		if hasRoute(now) && (!hasRoute(withNewRules) || hasRoute(withNewLinks) && !hasRoute(withBoth)) {
			lost = append(lost, group)
		}
	}
	return lost
}

// findNewRulesWithoutNames finds the new rules that match no running name, and were evidently meant to match
// others than they say. Such a rule fails open. A rule for a name that has yet to run is not among them.
func (c *comparison) findNewRulesWithoutNames() {
	isKnown := map[string]bool{}
	for _, rule := range c.before.fleet.GetNames().GetRules() {
		isKnown[rule.GetMatch()] = true
	}
	inOtherCase := map[string]string{} // by a pattern in lower case, a service that it matches
	for record := range c.after.Names() {
		name := record.Name
		for _, pattern := range namerules.PatternsMatching(name.C0, name.C1, name.C2) {
			isKnown[pattern], inOtherCase[lowerASCII(pattern)] = true, ServiceOf(name)
		}
	}
	for _, rule := range c.after.fleet.GetNames().GetRules() {
		match := rule.GetMatch()
		if isKnown[match] {
			continue
		}
		if part, found := namerules.ForeignWildcard(match); found {
			c.add(RuleMatchesNothing, fmt.Sprintf(`%s (%q is taken literally, and the only wildcard is "*")`, match, part))
		} else if service, found := inOtherCase[lowerASCII(match)]; found {
			c.add(RuleMatchesNothing, fmt.Sprintf("%s (it differs from %s in case)", match, service))
		}
	}
}

// lowerASCII folds only the letters of ASCII, since this package uses none of Go's Unicode tables.
func lowerASCII(text string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r - 'A' + 'a'
		}
		return r
	}, text)
}
