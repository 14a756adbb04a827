package config

import (
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"
)

// This file recognizes keys with the wrong indentation. If they were ignored, their section would get its
// defaults: a listener on all addresses, a state in memory, or no topology.

// topLevelSections are the sections that upstream's control plane has too, and whose defaults matter.
var topLevelSections = []string{"database", "northbound", "southbound", "topology"}

// indentationHint returns where an unknown key of this map belongs if only its indentation is wrong, and else "".
func (v value) indentationHint(key string, child value) string {
	if isRemark(key) || child.Node.Anchor != "" || key == "services" {
		return ""
	}
	isMissing := func(section string) bool { return !v.topLevel.hasValue(section) }
	isNested := child.Node.Kind != yaml.ScalarNode
	if v.Path != "" {
		if isNested && slices.Contains(topLevelSections, key) && isMissing(key) {
			return "it belongs at the top level"
		}
		return ""
	}
	if section, inner, _ := strings.Cut(key, "_"); slices.Contains(v.sectionsByKey()[inner], section) {
		return "it belongs at " + section + "." + inner
	}
	for _, section := range v.sectionsByKey()[key] {
		if isMissing(section) && (v.topLevel.has(section) || isNested && section == "topology") {
			return "it belongs at " + section + "." + key
		}
	}
	inner := child.readObject()
	if slices.ContainsFunc(topLevelSections, func(section string) bool { return inner.hasValue(section) && isMissing(section) }) {
		return "its sections belong at the top level"
	}
	return ""
}

// sectionsByKey lists the top-level sections that have a key of each name.
var sectionsByKey = sync.OnceValue(func() map[string][]string {
	sections := map[string][]string{}
	for _, described := range allKeys() {
		parts := strings.Split(listIndex.ReplaceAllString(described.Name, ""), ".")
		if len(parts) > 1 && !slices.Contains(sections[parts[1]], parts[0]) {
			sections[parts[1]] = append(sections[parts[1]], parts[0])
		}
	}
	return sections
})
