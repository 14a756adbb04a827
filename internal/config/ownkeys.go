package config

import (
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// This file recognizes slim-cp's own keys where they are misspelt or misplaced. Upstream ignores unknown
// keys, and its users' files have some, so those stay warnings. But no file of upstream has a key of ours
// by accident: whoever wrote one wants its effect.

// ownPaths are the sections and keys that upstream's control plane does not have.
var ownPaths = sync.OnceValue(func() (paths []string) {
	for path, key := range allTables().rows("") {
		if key.isOwn {
			paths = append(paths, listenerKeyPaths(path)...)
		}
	}
	return paths
})

// isInAny reports whether a key path is one of the sections, or lies below one.
func isInAny(path string, sections []string) bool {
	path = listIndex.ReplaceAllString(path, "")
	return slices.ContainsFunc(sections, func(section string) bool { return inSection(path, section) })
}

func (d *decoder) isOwnPath(path string) bool { return isInAny(path, d.ownPaths()) }

// allKeys has a row for each key path.
var allKeys = sync.OnceValue(func() []Key { return expandListenerKeys(Keys()) })

// ownKey is a key that only slim-cp has.
type ownKey struct {
	path      string
	isSection bool
}

// ownKeys lists the keys of each name that upstream uses nowhere, the outermost first.
var ownKeys = sync.OnceValue(func() map[string][]ownKey {
	byName, upstreamNames := map[string][]ownKey{}, []string{"name", "links"} // The table of keys has no rows for a segment's.
	for _, described := range allKeys() {
		parts := strings.Split(described.Name, ".")
		for i, name := range parts {
			key := ownKey{strings.Join(parts[:i+1], "."), i < len(parts)-1}
			if !isInAny(key.path, ownPaths()) {
				upstreamNames = append(upstreamNames, name)
			} else if !slices.Contains(byName[name], key) {
				byName[name] = append(byName[name], key)
			}
		}
	}
	for _, name := range upstreamNames {
		delete(byName, name)
	}
	for _, keys := range byName {
		slices.SortStableFunc(keys, func(a, b ownKey) int { return strings.Count(a.path, ".") - strings.Count(b.path, ".") })
	}
	return byName
})

// ownKeyMeantBy reports whether an unknown key of this map was meant as one of slim-cp's own. If that key
// belongs elsewhere, it returns its path too.
func (v value) ownKeyMeantBy(key string, child value, known fields) (elsewhere string, isOwn bool) {
	if isRemark(key) || v.Path == "" && child.Node.Anchor != "" && child.Node.Kind != yaml.ScalarNode {
		return "", false // A top-level section with an anchor exists to be reused.
	}
	if candidate := closestKey(key, known); candidate != "" {
		isRemarkAtTop := v.Path == "" && child.Node.Kind == yaml.ScalarNode && !child.IsNull() // such as "name: mine"
		return "", v.isOwnPath(input.KeyPath(v.Path, candidate)) && !isRemarkAtTop
	}
	names := fields{}
	for name := range v.ownKeys() {
		names[name] = ignore
	}
	name := closestKey(key, names)
	for i, own := range v.ownKeys()[name] {
		// A word that only resembles a key, as "old" does "hold", needs that key's section as a second sign.
		isLikely := i == 0 && (own.isSection || name == normalizeKey(key) || strings.Contains(name, "_"))
		if child.couldBe(own) && (isLikely || v.hasSectionOf(own)) {
			return own.path, true
		}
	}
	return "", v.isOwnPath(input.KeyPath(v.Path, key))
}

// couldBe reports whether this value of an unknown key is more likely a misplaced own key than somebody's
// note. A common word with a plain value, such as "region: eu", is one only in a file that has its section.
func (v value) couldBe(own ownKey) bool {
	if own.isSection {
		return v.Node.Kind == yaml.MappingNode
	}
	isCommonWord := !strings.Contains(own.path[strings.LastIndex(own.path, ".")+1:], "_")
	return v.Node.Kind != yaml.ScalarNode || !isCommonWord || v.hasSectionOf(own)
}

// hasSectionOf reports whether the file has the top-level section of a key, and only slim-cp knows that section.
func (d *decoder) hasSectionOf(own ownKey) bool {
	section, _, _ := strings.Cut(own.path, ".")
	return d.isOwnPath(section) && d.topLevel.has(section)
}

// isRemark reports whether a key is for people or other programs, and so harmless anywhere.
func isRemark(key string) bool {
	return strings.HasPrefix(key, "x-") || slices.Contains([]string{"description", "comment", "note"}, key)
}
