package diagnose

import (
	"iter"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/nearest"
)

// This file says why something that was asked for is not there, and what may have been meant.

// EvictionHint is what to add about a group that has no node because it is evicted.
func EvictionHint(view *fsm.View, group string) string {
	switch eviction, evicted := view.Eviction(group, ""); {
	case !evicted:
		return ""
	case eviction.UntilSecret:
		return ": it is evicted until it gets a secret"
	}
	return `: it is evicted until "slim-cp group allow"`
}

// GroupHint names a group that is spelt nearly like one that is not found; empty if there is none.
func GroupHint(view *fsm.View, group string) string {
	return nearest.Hint(group, nearest.Names(view.Groups(), func(group *fsm.Group) string { return group.Name }))
}

// NameHint is GroupHint for a name, or the beginning of one.
func NameHint(view *fsm.View, text string) string {
	return nearest.Hint(strings.TrimSuffix(text, "/"), namesLike(view, text))
}

// namesLike yields the announced names with as many parts as a text has.
func namesLike(view *fsm.View, text string) iter.Seq[string] {
	count := strings.Count(strings.TrimSuffix(text, "/"), "/") + 1
	return nearest.Names(view.Names(), func(record *fsm.NameRecord) string {
		if name := record.Name; count <= 3 {
			return strings.Join([]string{name.C0, name.C1, name.C2}[:count], "/")
		}
		return record.Name.String()
	})
}

// NamedGroup reports whether the topology or a secret names a group.
func NamedGroup(view *fsm.View, group string) bool {
	return InTopology(view, group) || slices.Contains(view.SecretGroups(), group)
}

// InTopology reports whether the topology links a group.
func InTopology(view *fsm.View, group string) bool {
	for a, b := range view.WantedPairs() {
		if a == group || b == group {
			return true
		}
	}
	return false
}
