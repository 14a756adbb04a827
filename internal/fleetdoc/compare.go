package fleetdoc

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/config/fleetconfig"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/nearest"
	"github.com/slim-cp/slim-cp/internal/shorten"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// Action is what the audit list calls the change of a fleet configuration.
	Action = "apply fleet configuration"
	// maxSummary leaves room for the rest of a subject in the history, and maxSummaryValue
	// for several keys in it. Both are in bytes.
	maxSummary, maxSummaryValue = 1800, 120
	summaryKey                  = " changed="
	// maxWarned bounds the groups that get a warning each.
	maxWarned = 20
)

// Defaults returns the fleet configuration of an empty file.
func Defaults() *slimcppb.FleetConfig { return fleetconfig.FromSettings(config.Default()) }

// orDefaults stands in for the empty document of a cluster that has none yet.
func orDefaults(fleet *slimcppb.FleetConfig) *slimcppb.FleetConfig {
	if proto.Size(fleet) == 0 {
		return Defaults()
	}
	return fleet
}

// Equal reports whether two fleet configurations say the same. A caller of the API may spell
// one as no file does, and the file that shows it must not count as a change.
func Equal(a, b *slimcppb.FleetConfig) bool {
	return a != nil && b != nil && proto.Equal(asOfFile(a), asOfFile(b))
}

func asOfFile(fleet *slimcppb.FleetConfig) *slimcppb.FleetConfig {
	fleet = proto.CloneOf(fleet)
	fleet.Topology = cmp.Or(fleet.Topology, &slimcppb.Topology{})
	fleet.Graces = cmp.Or(fleet.Graces, &slimcppb.Graces{})
	fleet.Limits = cmp.Or(fleet.Limits, &slimcppb.Limits{})
	fleet.EnforcedConnection = cmp.Or(fleet.EnforcedConnection, &slimcppb.EnforcedConnection{})
	if len(fleet.GetNames().GetRules()) == 0 {
		fleet.Names = nil
	}
	slices.SortStableFunc(fleet.Secrets, func(a, b *slimcppb.GroupSecret) int { return cmp.Compare(a.GetGroup(), b.GetGroup()) })
	return fleet
}

// leaves appends the keys that have a value, each named by its path. An element of a list is
// named by its group, name or match and not by its place, so that one more is one change.
func leaves(all []key, path string, keys []key) []key {
	seen := map[string]int{}
	for _, k := range keys {
		name := path + when(path != "", ".") + k.name
		if k.item {
			id := k.below[0].value
			seen[id]++
			name = path + "[" + id + when(seen[id] > 1, fmt.Sprintf(" #%d", seen[id])) + "]"
			k.value, k.below = when(len(k.below) == 1, "{}"), k.below[1:]
		}
		if k.value != "" {
			all = append(all, key{name: name, value: k.value, secret: k.secret})
		}
		all = leaves(all, name, k.below)
	}
	return all
}

// Compare returns the keys that differ, in the order of the file. Secrets must be in their
// stored form. Without an old configuration, the defaults count.
func Compare(before, after *slimcppb.FleetConfig) []*slimcppb.KeyChange {
	before, after = asOfFile(orDefaults(before)), asOfFile(after)
	old, next := leaves(nil, "", keysOf(before)), leaves(nil, "", keysOf(after))
	left := make(map[string]key, len(old))
	for _, k := range old {
		left[k.name] = k
	}
	var changes []*slimcppb.KeyChange
	for _, k := range next {
		was := left[k.name]
		delete(left, k.name)
		switch {
		case was.value != k.value:
			changes = append(changes, &slimcppb.KeyChange{Key: k.name, OldValue: was.shown(), NewValue: k.shown()})
		case !proto.Equal(was.secret, k.secret):
			changes = append(changes, &slimcppb.KeyChange{Key: k.name, OldValue: was.shown(), NewValue: "(another secret)"})
		}
	}
	for _, k := range old {
		if _, gone := left[k.name]; gone {
			changes = append(changes, &slimcppb.KeyChange{Key: k.name, OldValue: k.shown()})
		}
	}
	if len(changes) == 0 { // Only elements of lists can have changed places.
		for i := range min(len(old), len(next)) {
			if old[i].name != next[i].name {
				return []*slimcppb.KeyChange{{Key: next[i].name, OldValue: "(after " + old[i].name + ")", NewValue: "(before it)"}}
			}
		}
	}
	return changes
}

func (k key) shown() string {
	switch {
	case k.secret.GetOld() != nil:
		return "(two secrets)"
	case k.secret != nil:
		return "(a secret)"
	}
	return k.value
}

// Line describes a change for people.
func Line(change *slimcppb.KeyChange) string {
	return line(change, func(value string) string { return value })
}

func line(change *slimcppb.KeyChange, cut func(string) string) string {
	const unset = "(not set)"
	return cut(change.GetKey()) + ": " + cut(cmp.Or(change.GetOldValue(), unset)) + " -> " + cut(cmp.Or(change.GetNewValue(), unset))
}

// Summary returns the end of a subject in the audit list: changed="KEY: OLD -> NEW" for as many
// keys as fit.
func Summary(changes []*slimcppb.KeyChange) string {
	var summary string
	for i, change := range changes {
		next := summaryKey + strconv.Quote(line(change, func(value string) string {
			return shorten.Text(value, maxSummaryValue, "…")
		}))
		if len(summary)+len(next) > maxSummary {
			return summary + summaryKey + strconv.Quote(fmt.Sprintf("and %d more", len(changes)-i))
		}
		summary += next
	}
	return summary
}

// CutSummary takes a subject that ends in a Summary apart.
func CutSummary(subject string) (head string, lines []string) {
	head, rest, found := strings.Cut(subject, summaryKey)
	for found {
		value, err := strconv.QuotedPrefix(rest)
		if err != nil {
			return subject, nil
		}
		unquoted, _ := strconv.Unquote(value) // QuotedPrefix has checked it.
		lines = append(lines, unquoted)
		rest, found = strings.CutPrefix(rest[len(value):], summaryKey)
	}
	return head, lines
}

// Warnings says what is probably not meant in a fleet configuration that is to become the
// active one. rendered is what its template makes, if it has one.
func Warnings(view *fsm.View, wanted *slimcppb.FleetConfig, rendered *slimcppb.RenderedSegments) []string {
	warnings := MissedRules(view, wanted.GetNames())
	active, next, defaults := sections(orDefaults(view.Fleet())), sections(wanted), sections(Defaults())
	for _, name := range slices.Sorted(maps.Keys(active)) {
		if active[name] != defaults[name] && next[name] == defaults[name] {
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
		if i == maxWarned {
			return append(warnings, fmt.Sprintf("no node has %d more groups of the file", len(groups)-i))
		}
		candidates := nearest.Beside(group, known, func(other string) bool { return inFile[other] })
		warnings = append(warnings, fmt.Sprintf("no node has group %.253q%s", group, nearest.Hint(group, candidates)))
	}
	return warnings
}

// sections returns the text of each section. Registration is one of its own.
func sections(fleet *slimcppb.FleetConfig) map[string]string {
	texts := map[string]string{}
	add := func(name string, k key) {
		var b strings.Builder
		for _, child := range k.below {
			if child.name != "registration_auth" {
				child.write(&b, "", "")
			}
		}
		texts[name] = b.String()
	}
	for _, k := range keysOf(fleet) {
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
