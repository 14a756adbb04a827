package namerules

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"

	"github.com/slim-cp/slim-cp/internal/text/unicode15"
)

const (
	// Wildcard matches any part of a name in a rule's pattern, and stands for every group in a rule's
	// list of groups.
	Wildcard = "*"
	// OwnerPlaceholder matches any first part of a name in a rule's pattern. In the rule's lists of
	// groups it stands for the group that is named like that first part.
	OwnerPlaceholder = "$group"
	// MaxRules is the most rules that a fleet may have. Every replica compiles them when they change.
	MaxRules = 10_000
	// maxPartBytes is the maximum length of one part of a name.
	maxPartBytes = 1024
)

// Rule determines which groups may announce the names that it matches, and which groups get routes to them.
type Rule struct {
	Pattern        string
	PrefersNearest bool

	announce, export groupList
}

// groupList is a set of groups. The zero value contains all groups.
type groupList struct {
	restricted    bool
	includesOwner bool     // true if the set has the group that is named like the first part of the name
	groups        []string // in order
}

func (l groupList) has(first, group string) bool {
	if !l.restricted || l.includesOwner && group == first {
		return true
	}
	_, found := slices.BinarySearch(l.groups, group)
	return found
}

func (l groupList) resolve(first string) (groups []string, limited bool) {
	if at, found := slices.BinarySearch(l.groups, first); l.includesOwner && !found {
		return slices.Insert(slices.Clone(l.groups), at, first), true
	}
	return l.groups, l.restricted
}

// MayAnnounce reports whether a group may announce the names that match the rule and begin with the part first.
func (r *Rule) MayAnnounce(first, group string) bool { return r.announce.has(first, group) }

// AnyMayAnnounce reports whether any of the groups, which must be sorted, may announce the names that
// match the rule and begin with the part first.
func (r *Rule) AnyMayAnnounce(first string, groups []string) bool {
	isAmong := func(group string) bool {
		_, found := slices.BinarySearch(groups, group)
		return found
	}
	return !r.announce.restricted || r.announce.includesOwner && isAmong(first) || slices.ContainsFunc(r.announce.groups, isAmong)
}

// ExportsTo reports whether a group gets routes to the names that match the rule and begin with the part first.
func (r *Rule) ExportsTo(first, group string) bool { return r.export.has(first, group) }

// AllowedAnnouncers returns the sorted groups that may announce the names that match the rule and begin
// with the part first, or false if all groups may.
func (r *Rule) AllowedAnnouncers(first string) ([]string, bool) { return r.announce.resolve(first) }

// ExportGroups returns the sorted groups that get routes to the names that match the rule and begin
// with the part first, or false if all groups do.
func (r *Rule) ExportGroups(first string) ([]string, bool) { return r.export.resolve(first) }

// HasExportList reports whether only the groups of an export list get routes.
func (r *Rule) HasExportList() bool { return r.export.restricted }

// DependsOnFirstPart reports whether the rule's lists depend on the first part of a name.
func (r *Rule) DependsOnFirstPart() bool { return r.announce.includesOwner || r.export.includesOwner }

// Set holds the rules of a fleet. It never changes. A nil Set has no rules.
type Set struct {
	reportOnly bool
	hasNearest bool // some rule prefers the nearest instances
	root       trieNode
	// firstPartsByExport maps a group to the first part of the pattern of each rule that exports to that group.
	firstPartsByExport map[string][]string
}

// trieNode is a node in the trie of rules, which is keyed by the literal parts of their patterns.
type trieNode struct {
	rule     *Rule // the rule whose literal parts end here, or nil
	children map[string]*trieNode
}

// find returns the rule at or below this node that matches the most leading parts, and their number.
func (b *trieNode) find(parts []string) (rule *Rule, fixed int) {
	for depth := 0; b != nil; depth++ {
		if b.rule != nil {
			rule, fixed = b.rule, depth
		}
		if depth == len(parts) {
			break
		}
		b = b.children[parts[depth]]
	}
	return rule, fixed
}

// Find returns the most specific rule that matches a name, or nil. Its cost does not depend on the
// number of rules.
func (s *Set) Find(first, second, third string) *Rule {
	if s == nil {
		return nil
	}
	rest := []string{second, third}
	literal, fixed := s.root.children[first].find(rest)
	owned, ownedFixed := s.root.children[OwnerPlaceholder].find(rest)
	switch {
	case literal != nil && fixed >= ownedFixed:
		return literal
	case owned != nil:
		return owned
	}
	return s.root.rule
}

// Enforced reports whether the set has rules that affect routes, as opposed to no rules, or rules that
// only report violations.
func (s *Set) Enforced() bool { return s != nil && !s.reportOnly }

// PrefersNearest reports whether the rules are enforced and one of them prefers the nearest instances.
func (s *Set) PrefersNearest() bool { return s.Enforced() && s.hasNearest }

// FirstPartsExportedTo returns the first parts of the names that rules export to a group by an export
// list. Wildcard in the result stands for every first part.
func (s *Set) FirstPartsExportedTo(group string) []string {
	if !s.Enforced() {
		return nil
	}
	if len(s.firstPartsByExport[OwnerPlaceholder]) > 0 {
		return append(slices.Clone(s.firstPartsByExport[group]), group)
	}
	return s.firstPartsByExport[group]
}

// Problem is an error in one configuration key of a rule.
type Problem struct {
	RuleIndex int // position in names.rules, from 0
	Key       string
	Err       error
}

// Error implements error.
func (p Problem) Error() string {
	return fmt.Sprintf("names.rules[%d].%s: %v", p.RuleIndex, p.Key, p.Err)
}

// Compile returns the set of the valid rules, and the problems of the others. The set is nil if there
// are no rules. checkGroup validates the name of a group.
func Compile(config *slimcppb.NameRules, checkGroup func(string) error) (*Set, []Problem) {
	if len(config.GetRules()) == 0 {
		return nil, nil
	}
	set := &Set{reportOnly: config.GetReport(), firstPartsByExport: map[string][]string{}}
	var problems []Problem
	for i, given := range config.GetRules() {
		if i == MaxRules {
			return set, append(problems, Problem{i, "match", fmt.Errorf("at most %d rules are accepted", MaxRules)})
		}
		if key, err := set.add(given, checkGroup); err != nil {
			problems = append(problems, Problem{i, key, err})
		}
	}
	return set, problems
}

// add adds a rule to the set. With an error it returns the configuration key that is wrong.
func (s *Set) add(given *slimcppb.NameRule, checkGroup func(string) error) (key string, err error) {
	fixed, err := literalParts(given.GetMatch())
	if err != nil {
		return "match", err
	}
	owned := len(fixed) > 0 && fixed[0] == OwnerPlaceholder
	rule := &Rule{Pattern: given.GetMatch(), PrefersNearest: given.GetNearest()}
	if rule.announce, err = newGroupList(given.GetAnnounce(), owned, checkGroup); err != nil {
		return "announce", err
	}
	if rule.export, err = newGroupList(given.GetExport(), owned, checkGroup); err != nil {
		return "export", err
	}
	at := &s.root
	for _, part := range fixed {
		at = at.ensureChild(part)
	}
	twin := at.rule
	if everything, _ := s.root.children[OwnerPlaceholder].find(nil); len(fixed) == 0 && everything != nil {
		twin = everything
	} else if owned && len(fixed) == 1 && s.root.rule != nil {
		twin = s.root.rule
	}
	if twin != nil {
		return "match", fmt.Errorf("the rule for %s matches the same names: keep one of them", unicode15.Quote(twin.Pattern))
	}
	at.rule, s.hasNearest = rule, s.hasNearest || rule.PrefersNearest
	first := Wildcard
	if len(fixed) > 0 && !owned {
		first = fixed[0]
	}
	for _, group := range given.GetExport().GetGroups() {
		s.firstPartsByExport[group] = append(s.firstPartsByExport[group], first)
	}
	return "", nil
}

func (b *trieNode) ensureChild(part string) *trieNode {
	if b.children == nil {
		b.children = map[string]*trieNode{}
	}
	if b.children[part] == nil {
		b.children[part] = &trieNode{}
	}
	return b.children[part]
}

// literalParts validates a rule's pattern, and returns its parts before the first Wildcard.
func literalParts(match string) ([]string, error) {
	parts := strings.SplitN(match, "/", 4)
	if len(parts) != 3 {
		return nil, errors.New(`accepted are three parts, such as "acme/pay/*": a rule counts for all instances`)
	}
	fixed := len(parts)
	for i, part := range parts {
		switch {
		case part == Wildcard:
			fixed = min(fixed, i)
		case fixed < i:
			return nil, errors.New(`only trailing parts may be "*"`)
		case part == "":
			return nil, errors.New(`a part is empty: write "*" for every part`)
		case len(part) > maxPartBytes:
			return nil, fmt.Errorf("a part has %d bytes, at most %d are accepted", len(part), maxPartBytes)
		case strings.Contains(part, Wildcard):
			return nil, errors.New(`"*" stands for a whole part, not for some of its characters`)
		case strings.Contains(part, OwnerPlaceholder) && (i > 0 || part != OwnerPlaceholder):
			return nil, errors.New(OwnerPlaceholder + " stands only for the whole first part")
		case strings.ContainsFunc(part, IsInvisibleOrCurly) || strings.Trim(part, " ") != part:
			return nil, fmt.Errorf("part %+q has curly quotes, or characters that cannot be seen", part)
		}
	}
	return parts[:fixed], nil
}

// IsInvisibleOrCurly reports whether r is unprintable or a curly quote. Such a character gets into a
// rule only by mistake, and would silently make the rule match nothing.
func IsInvisibleOrCurly(r rune) bool {
	return !unicode15.IsPrint(r) || strings.ContainsRune("“”‘’", r)
}

func newGroupList(given *slimcppb.GroupList, owned bool, checkGroup func(string) error) (groupList, error) {
	list := groupList{restricted: given != nil}
	for _, group := range given.GetGroups() {
		switch {
		case group == Wildcard && len(given.GetGroups()) > 1:
			return list, errors.New(`"*" is every group, and stands alone`)
		case group == Wildcard:
			list.restricted = false
		case group == OwnerPlaceholder && owned:
			list.includesOwner = true
		case strings.Contains(group, OwnerPlaceholder):
			return list, errors.New(OwnerPlaceholder + " is accepted as a whole name, in a rule whose match begins with it")
		case strings.Contains(group, Wildcard):
			return list, errors.New(`"*" is every group, not some of a name's characters`)
		default:
			if err := checkGroup(group); err != nil {
				return list, err
			}
			list.groups = append(list.groups, group)
		}
	}
	slices.Sort(list.groups)
	return list, nil
}
