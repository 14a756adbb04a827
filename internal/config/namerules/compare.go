package namerules

import (
	"maps"
	"slices"
)

// otherPart stands for every part of a name that no rule spells out. No pattern can contain it.
const otherPart = "\x00"

// AllowsMoreThan returns the pattern of a rule of before, if the set lets some group announce one of that
// rule's names, or get routes to it, which before does not allow. A set that only reports allows all.
func (s *Set) AllowsMoreThan(before *Set) (pattern string, found bool) {
	if !before.Enforced() {
		return "", false
	}
	if !s.Enforced() {
		s = &Set{}
	}
	// Names that match the same rules in both sets are alike, so one of each kind is enough.
	owned := slices.Concat(s.root.children[OwnerPlaceholder].endings(), before.root.children[OwnerPlaceholder].endings())
	firsts := slices.Concat([]string{otherPart}, slices.Sorted(maps.Keys(before.root.children)), slices.Sorted(maps.Keys(s.root.children)))
	for _, first := range firsts {
		if first == OwnerPlaceholder {
			continue
		}
		for _, rest := range slices.Concat(owned, s.root.children[first].endings(), before.root.children[first].endings()) {
			old, next := before.Find(first, rest[0], rest[1]), s.Find(first, rest[0], rest[1])
			if next == nil {
				next = &Rule{}
			}
			if old != nil && (next.announce.exceeds(old.announce, first) || next.export.exceeds(old.export, first)) {
				return old.Pattern, true
			}
		}
	}
	return "", false
}

// endings returns the last two parts of one name for each pattern below the node of a first part, and of
// one name that matches none of them.
func (b *trieNode) endings() [][2]string {
	all := [][2]string{{otherPart, otherPart}}
	if b == nil {
		return all
	}
	for _, second := range slices.Sorted(maps.Keys(b.children)) {
		all = append(all, [2]string{second, otherPart})
		for _, third := range slices.Sorted(maps.Keys(b.children[second].children)) {
			all = append(all, [2]string{second, third})
		}
	}
	return all
}

// exceeds reports whether the list has a group that other lacks, for the names that begin with first.
func (l groupList) exceeds(other groupList, first string) bool {
	groups, limited := l.resolve(first)
	return other.restricted && (!limited || slices.ContainsFunc(groups, func(group string) bool { return !other.has(first, group) }))
}
