package fleetdoc

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/text/nearest"
	"github.com/slim-cp/slim-cp/internal/text/shorten"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// AuditAction is the name under which the audit log records a change of the fleet configuration.
	AuditAction = "apply fleet configuration"
	// maxSummaryBytes limits a Summary, so that the rest of the audit log entry still fits in the
	// stored history. maxSummaryValueBytes limits each key and value, so that several changes fit in a
	// Summary.
	maxSummaryBytes, maxSummaryValueBytes = 1800, 120
	summaryKey                            = " changed="
	// maxWarnings limits how many groups or rules get a warning of their own.
	maxWarnings = 20
)

// Defaults returns the fleet configuration of an empty file.
func Defaults() *slimcppb.FleetConfig { return config.Default().Fleet() }

// orDefaults returns the default fleet configuration if fleet is empty, as in a cluster that has none yet.
func orDefaults(fleet *slimcppb.FleetConfig) *slimcppb.FleetConfig {
	if proto.Size(fleet) == 0 {
		return Defaults()
	}
	return fleet
}

// Equal reports whether two fleet configurations are equivalent, ignoring differences of form. A
// configuration sent through the API may have a form that no file produces. Showing it as a file and
// applying that file must not count as a change.
func Equal(a, b *slimcppb.FleetConfig) bool {
	return a != nil && b != nil && proto.Equal(normalized(a), normalized(b))
}

func normalized(fleet *slimcppb.FleetConfig) *slimcppb.FleetConfig {
	fleet = proto.CloneOf(fleet)
	fleet.Topology = cmp.Or(fleet.Topology, &slimcppb.Topology{})
	fleet.Graces = cmp.Or(fleet.Graces, &slimcppb.Graces{})
	fleet.Limits = cmp.Or(fleet.Limits, &slimcppb.Limits{})
	fleet.EnforcedConnection = cmp.Or(fleet.EnforcedConnection, &slimcppb.EnforcedConnection{})
	if len(fleet.GetNames().GetRules()) == 0 {
		fleet.Names = nil
	}
	slices.SortStableFunc(fleet.Secrets, func(a, b *slimcppb.GroupSecret) int { return cmp.Compare(a.GetGroup(), b.GetGroup()) })
	slices.SortFunc(fleet.RequiredServices, func(a, b *slimcppb.RequiredService) int { return cmp.Compare(a.GetService(), b.GetService()) })
	return fleet
}

// appendLeaves appends the keys that have a value, each named by its full path. A list element is named
// by its group, name or match instead of its position, so that inserting an element is one change.
func appendLeaves(all []configKey, path string, keys []configKey) []configKey {
	seen := map[string]int{}
	for _, k := range keys {
		name := path + stringIf(path != "", ".") + k.name
		if k.isListItem {
			id := k.children[0].value
			seen[id]++
			name = path + "[" + id + stringIf(seen[id] > 1, fmt.Sprintf(" #%d", seen[id])) + "]"
			k.value, k.children = stringIf(len(k.children) == 1, "{}"), k.children[1:]
		}
		if k.value != "" {
			all = append(all, configKey{name: name, value: k.value, secret: k.secret})
		}
		all = appendLeaves(all, name, k.children)
	}
	return all
}

// Compare returns the keys that differ, in the order of the file. Secrets must be in their stored form.
// If before is empty, the defaults are used.
func Compare(before, after *slimcppb.FleetConfig) []*slimcppb.KeyChange {
	before, after = normalized(orDefaults(before)), normalized(after)
	old, next := appendLeaves(nil, "", fileSections(before)), appendLeaves(nil, "", fileSections(after))
	left := make(map[string]configKey, len(old))
	for _, k := range old {
		left[k.name] = k
	}
	var changes []*slimcppb.KeyChange
	for _, k := range next {
		was := left[k.name]
		delete(left, k.name)
		switch {
		case was.value != k.value:
			changes = append(changes, &slimcppb.KeyChange{Key: k.name, OldValue: was.displayValue(), NewValue: k.displayValue()})
		case !proto.Equal(was.secret, k.secret):
			changes = append(changes, &slimcppb.KeyChange{Key: k.name, OldValue: was.displayValue(), NewValue: "(another secret)"})
		}
	}
	for _, k := range old {
		if _, gone := left[k.name]; gone {
			changes = append(changes, &slimcppb.KeyChange{Key: k.name, OldValue: k.displayValue()})
		}
	}
	if len(changes) == 0 { // With equal keys and values, only the order of list elements can differ.
		for i := range min(len(old), len(next)) {
			if old[i].name != next[i].name {
				return []*slimcppb.KeyChange{{Key: next[i].name, OldValue: "(after " + old[i].name + ")", NewValue: "(before it)"}}
			}
		}
	}
	return changes
}

func (k configKey) displayValue() string {
	switch {
	case k.secret.GetOld() != nil:
		return "(two secrets)"
	case k.secret != nil:
		return "(a secret)"
	}
	return k.value
}

// FormatChange returns a change as "KEY: OLD -> NEW".
func FormatChange(change *slimcppb.KeyChange) string {
	return formatChange(change, func(value string) string { return value })
}

func formatChange(change *slimcppb.KeyChange, cut func(string) string) string {
	const unset = "(not set)"
	return cut(change.GetKey()) + ": " + cut(cmp.Or(change.GetOldValue(), unset)) + " -> " + cut(cmp.Or(change.GetNewValue(), unset))
}

// Summary formats changes for the end of an audit log entry's subject: changed="KEY: OLD -> NEW" for as
// many keys as fit.
func Summary(changes []*slimcppb.KeyChange) string {
	var summary string
	for i, change := range changes {
		next := summaryKey + strconv.Quote(formatChange(change, func(value string) string {
			return shorten.Text(value, maxSummaryValueBytes, "…")
		}))
		if len(summary)+len(next) > maxSummaryBytes {
			return summary + summaryKey + strconv.Quote(fmt.Sprintf("and %d more", len(changes)-i))
		}
		summary += next
	}
	return summary
}

// CutSummary splits the subject of an audit log entry into the text before its Summary, and the changes
// that the Summary lists.
func CutSummary(subject string) (head string, lines []string) {
	head, rest, found := strings.Cut(subject, summaryKey)
	for found {
		value, err := strconv.QuotedPrefix(rest)
		if err != nil {
			return subject, nil
		}
		unquoted, _ := strconv.Unquote(value) // QuotedPrefix has validated the quoting.
		lines = append(lines, unquoted)
		rest, found = strings.CutPrefix(rest[len(value):], summaryKey)
	}
	return head, lines
}

// Warnings returns the likely mistakes in a fleet configuration that is about to be activated. rendered
// has the segments that its template generates, if it has a template.
func Warnings(view *fsm.View, wanted *slimcppb.FleetConfig, rendered *slimcppb.RenderedSegments) []string {
	warnings := UnmatchedRuleWarnings(view, wanted.GetNames())
	active, next, defaults := sectionTexts(orDefaults(view.Fleet())), sectionTexts(wanted), sectionTexts(Defaults())
	for _, name := range slices.Sorted(maps.Keys(active)) {
		isEmptiedOnPurpose := name == "names" && wanted.GetNames() != nil
		if active[name] != defaults[name] && next[name] == defaults[name] && !isEmptiedOnPurpose {
			warnings = append(warnings, name+" would fall back to its defaults: the file replaces the whole fleet configuration")
		}
	}
	groups := NamedGroups(wanted, rendered)
	var known []string
	inFile := map[string]bool{}
	for group := range view.Groups() {
		_, inFile[group.Name] = groups[group.Name]
		delete(groups, group.Name)
		known = append(known, group.Name)
	}
	for i, group := range slices.Sorted(maps.Keys(groups)) {
		if i == maxWarnings {
			return append(warnings, fmt.Sprintf("no node has %d more groups of the file", len(groups)-i))
		}
		candidates := nearest.WithoutSameSeries(group, known, func(other string) bool { return inFile[other] })
		warnings = append(warnings, fmt.Sprintf("no node has group %.253q%s", group, nearest.Hint(group, candidates)))
	}
	return warnings
}

// sectionTexts maps each section's name to its YAML text. topology.registration_auth counts as a
// separate section.
func sectionTexts(fleet *slimcppb.FleetConfig) map[string]string {
	texts := map[string]string{}
	add := func(name string, k configKey) {
		var b strings.Builder
		for _, child := range k.children {
			if child.name != "registration_auth" {
				child.write(&b, "", "")
			}
		}
		texts[name] = b.String()
	}
	for _, k := range fileSections(fleet) {
		add(k.name, k)
	}
	add("topology.registration_auth", authKey(fleet))
	return texts
}

// NamedGroups returns the groups that a fleet configuration names, without wildcards and templates.
func NamedGroups(fleet *slimcppb.FleetConfig, rendered *slimcppb.RenderedSegments) map[string]bool {
	groups := map[string]bool{}
	add := func(names ...string) {
		for _, name := range names {
			if name != "*" && !strings.Contains(name, config.GroupTemplate) {
				groups[name] = true
			}
		}
	}
	for _, segment := range slices.Concat(fleet.GetTopology().GetSegments(), rendered.GetSegments()) {
		for _, link := range segment.GetLinks() {
			add(link.GetGroup())
			add(link.GetNeighbors()...)
		}
	}
	for _, secret := range fleet.GetSecrets() {
		add(secret.GetGroup())
	}
	for _, own := range fleet.GetGroupConnections() {
		add(own.GetGroup())
	}
	add(fleet.GetGuard().GetTrusted()...)
	for _, rule := range fleet.GetNames().GetRules() {
		add(rule.GetAnnounce().GetGroups()...)
		add(rule.GetExport().GetGroups()...)
	}
	return groups
}

// FormatEffect returns the line that describes an effect of a change.
func FormatEffect(effect *slimcppb.Effect) string {
	if effect.GetNeedsForce() {
		return "only with --force: " + effect.GetText()
	}
	return effect.GetText()
}
