package config

import (
	"reflect"
	"slices"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// ChangedStartOnlyKeys returns the keys that a replica reads only at its start, and whose values differ between
// two configurations. A section that only one of them has is listed instead of its keys.
func ChangedStartOnlyKeys(running, file *Config) []string {
	keys := changedKeys("", running.keys(), file.keys())
	slices.Sort(keys)
	return keys
}

// changedKeys compares the section at a path in two configurations. A table is nil if its configuration
// lacks the section. Otherwise both have the same rows.
func changedKeys(path string, before, after table) (changed []string) {
	if (before == nil) != (after == nil) {
		return []string{path}
	}
	for i, old := range before {
		name, current := input.KeyPath(path, old.name), after[i]
		switch {
		case old.startOnly != nil:
			if !reflect.DeepEqual(old.startOnly, current.startOnly) {
				changed = append(changed, name)
			}
		case len(old.items)+len(current.items) > 0:
			changed = append(changed, changedItemKeys(name, old.items, current.items)...)
		default:
			changed = append(changed, changedKeys(name, old.below, current.below)...)
		}
	}
	return changed
}

// changedItemKeys compares the list of sections at a path in two configurations, element by element.
func changedItemKeys(path string, before, after []table) (changed []string) {
	for i := range max(len(before), len(after)) {
		name := path // The first element is named without an index, whether or not the file has a list.
		if i > 0 {
			name = input.ItemPath(path, i)
		}
		if i < min(len(before), len(after)) {
			changed = append(changed, changedKeys(name, before[i], after[i])...)
		} else {
			changed = append(changed, name)
		}
	}
	return changed
}
