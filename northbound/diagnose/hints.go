package diagnose

import (
	"iter"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/text/nearest"
)

// This file has hints for errors: why a requested group or name does not exist, and what may have been meant.

// EvictionHint returns the text to append to a message about a group that has no node because it is
// evicted, or "" if it is not evicted.
func EvictionHint(view *fsm.View, group string) string {
	switch eviction, evicted := view.Eviction(group, ""); {
	case !evicted:
		return ""
	case eviction.UntilSecret:
		return ": it is evicted until it gets a secret"
	}
	return `: it is evicted until "slim-cp group allow"`
}

// GroupHint returns "; did you mean X?" for a group that was not found, if a known group X is spelt
// similarly, and otherwise "".
func GroupHint(view *fsm.View, group string) string {
	return nearest.Hint(group, nearest.Names(view.Groups(), func(group *fsm.Group) string { return group.Name }))
}

// NameHint returns "; did you mean X?" for a name, or the leading components of a name, that was not
// found, if an announced name is spelt similarly, and otherwise "".
func NameHint(view *fsm.View, text string) string {
	return nearest.Hint(strings.TrimSuffix(text, "/"), namePrefixesLike(view, text))
}

// namePrefixesLike yields the announced names, cut to as many components as text has.
func namePrefixesLike(view *fsm.View, text string) iter.Seq[string] {
	count := strings.Count(strings.TrimSuffix(text, "/"), "/") + 1
	return nearest.Names(view.Names(), func(record *fsm.NameRecord) string {
		if name := record.Name; count <= 3 {
			return strings.Join([]string{name.C0, name.C1, name.C2}[:count], "/")
		}
		return record.Name.String()
	})
}

// IsGroupConfigured reports whether the topology or a secret names a group.
func IsGroupConfigured(view *fsm.View, group string) bool {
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
