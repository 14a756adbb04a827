package fsm

import (
	"cmp"
	"slices"
	"strings"
	"unique"

	"github.com/slim-cp/slim-cp/fsm/topology"
	"github.com/slim-cp/slim-cp/internal/config/namerules"
)

// groupsKey is an interned list of groups. It takes eight bytes and is comparable.
type groupsKey struct{ unique.Handle[string] }

// groupSeparator cannot be part of a group's name.
const groupSeparator = "\x00"

func keyOfGroups(groups []string) groupsKey {
	return groupsKey{unique.Make(strings.Join(groups, groupSeparator))}
}

func (k groupsKey) list() []string {
	if k == (groupsKey{}) {
		return nil
	}
	return splitGroups(k.Value())
}

func splitGroups(joined string) []string {
	if joined == "" {
		return nil
	}
	return strings.Split(joined, groupSeparator)
}

// Class identifies everything that the paths of a name depend on, apart from the topology. Names of one
// class have the same routes. It is comparable.
type Class struct {
	groups groupsKey
	// constraints is zero if the announcing groups alone determine the paths, as for most names.
	constraints unique.Handle[classConstraints]
}

// classConstraints is the part of a Class that comes from a rule, or from the other instances of the name's service.
type classConstraints struct {
	locationsKey   unique.Handle[string] // see service.locationsKey; only this name's groups if other instances do not matter
	rule           *namerules.Rule
	firstComponent string // the name's first component; set only if the rule depends on it
	// avoidDeadEnds is true if some callers could reach an instance that has no path back, and the
	// routes must prevent that.
	avoidDeadEnds bool
}

// Groups returns the announcing groups that get routes, the oldest first.
func (c Class) Groups() []string { return c.groups.list() }

// cachedClass caches the class of a name for one set of rules. It is used only if the class does not
// depend on other instances.
type cachedClass struct {
	rules *namerules.Set
	class Class
}

// ClassOf returns the class of a name, which determines its paths. It is called for each route of a
// fleet, so it caches the lookup of the name's rule in the NameRecord.
func (t *tables) ClassOf(record *NameRecord) Class {
	s := t.serviceOf(&record.Name)
	switch {
	case record.ruled == nil: // the record was made outside this package
		return t.classOf(&record.Name, keyOfGroups(record.Groups()), s)
	case s != nil && len(s.locations) > 1 || !t.rules.Enforced():
		return t.classOf(&record.Name, record.origin, s)
	}
	known := record.ruled.Load()
	if known == nil || known.rules != t.rules {
		known = &cachedClass{rules: t.rules, class: t.classOf(&record.Name, record.origin, nil)}
		record.ruled.Store(known)
	}
	return known.class
}

// ClassAlone returns the class that a name would have if these groups announced it and its service had
// no other instance. The nodes that forward that class are those that must confirm the name's
// withdrawal (protocol N9).
func (t *tables) ClassAlone(name Name, groups []string) Class {
	return t.classOf(&name, keyOfGroups(groups), nil)
}

func (t *tables) classOf(name *Name, groups groupsKey, s *service) Class {
	class, special := Class{groups: groups}, classConstraints{rule: t.enforcedRule(name)}
	limited, nearest := false, false
	if rule := special.rule; rule != nil {
		limited, nearest = rule.HasExportList(), rule.PrefersNearest
		for group := range strings.SplitSeq(groups.Value(), groupSeparator) {
			if !rule.MayAnnounce(name.C0, group) {
				class.groups = keyOfGroups(permittedAnnouncers(rule, name.C0, groups.list()))
				break
			}
		}
	}
	special.avoidDeadEnds = s != nil && t.mayHaveDeadEnd(s)
	switch {
	case s != nil && len(s.locations) > 1 && t.hasFlowSchema() && (nearest || special.avoidDeadEnds || t.graph.HasRing()):
		special.locationsKey = s.locationsKey()
	case limited, nearest && strings.Contains(class.groups.Value(), groupSeparator):
		special.locationsKey = unique.Make(locationSeparator + class.groups.Value())
	default:
		return class
	}
	if special.rule != nil && special.rule.DependsOnFirstPart() {
		special.firstComponent = name.C0
	}
	class.constraints = unique.Make(special)
	return class
}

// permittedAnnouncers removes from groups those that the rule, which may be nil, does not allow to announce.
func permittedAnnouncers(rule *namerules.Rule, first string, groups []string) []string {
	return slices.DeleteFunc(groups, func(group string) bool { return rule != nil && !rule.MayAnnounce(first, group) })
}

func (c classConstraints) toService() topology.Service {
	parts := strings.Split(c.locationsKey.Value(), locationSeparator)
	described := topology.Service{Root: parts[0], Away: map[string]bool{}, Replies: c.avoidDeadEnds}
	for _, joined := range parts[1:] {
		joined, away := strings.CutSuffix(joined, awaySuffix)
		if groups := permittedAnnouncers(c.rule, c.firstComponent, splitGroups(joined)); len(groups) > 0 {
			described.Sites = append(described.Sites, groups)
			for _, group := range groups {
				all, known := described.Away[group]
				described.Away[group] = away && (all || !known)
			}
		}
	}
	// Two instances may have the same list of groups once the groups that the rule refuses are removed,
	// so remove duplicates.
	slices.SortFunc(described.Sites, slices.Compare)
	described.Sites = slices.CompactFunc(described.Sites, slices.Equal)
	if c.rule != nil {
		described.Nearest = c.rule.PrefersNearest
		described.Audience, described.Limited = c.rule.ExportGroups(c.firstComponent)
	}
	return described
}

// layout returns the paths of all instances of the class's service, or nil if the announcing groups
// alone determine the paths.
func (c Class) layout(graph *topology.Graph) *topology.Layout {
	if c.constraints == (unique.Handle[classConstraints]{}) {
		return nil
	}
	return graph.Layout(c.constraints, c.constraints.Value().toService)
}

func (c Class) forest(graph *topology.Graph) *topology.Forest {
	if layout := c.layout(graph); layout != nil {
		return layout.Forest(c.Groups())
	}
	return graph.Forest(c.Groups())
}

// Paths returns the paths of the names of a class.
func (v *View) Paths(class Class) *topology.Forest { return class.forest(v.graph) }

// SharedRoot returns the root of the tree that the instances of the class's service share, or "" if
// each instance has its own tree.
func (v *View) SharedRoot(class Class) string {
	if layout := class.layout(v.graph); layout != nil {
		return layout.Root
	}
	return ""
}

// Anchors reports whether messages for a name would take other paths if paths avoided the links of a
// group. They would if the group is the root of the name's tree, through which other groups reach each
// other, or if callers prefer the group's instance as the nearest.
func (v *View) Anchors(group string, record *NameRecord) bool {
	class := v.ClassOf(record)
	groups := class.Groups()
	if class.layout(v.graph) != nil && v.prefersNearest(record.Name) {
		return slices.Contains(groups, group)
	}
	return v.SharedRoot(class) == group || len(groups) > 2 && groups[0] == group
}

// NameClass holds the names of one class. The same nodes forward them over the same links.
type NameClass struct {
	Class  Class
	Groups []string // the announcing groups, as Class.Groups returns them
	// Records are the names of the class, sorted by revision. There is at least one. Names whose
	// service has changed after their own revision are in a separate NameClass for each revision of a
	// service.
	Records []*NameRecord
}

// NameClasses groups all announced names by class, that is, by their paths. The classes are in order of
// their first name. It visits every name.
func (v *View) NameClasses() []*NameClass {
	type key struct {
		class    Class
		revision uint64
	}
	var classes []*NameClass
	known := map[key]*NameClass{} // never iterated
	for record := range v.Names() {
		wanted := key{class: v.ClassOf(record)}
		if s := v.serviceOf(&record.Name); s != nil && s.revision > record.Revision {
			wanted.revision = s.revision
		}
		class, ok := known[wanted]
		if !ok {
			class = &NameClass{Class: wanted.class, Groups: wanted.class.Groups()}
			known[wanted] = class
			classes = append(classes, class)
		}
		class.Records = append(class.Records, record)
	}
	for _, class := range classes {
		slices.SortStableFunc(class.Records, func(a, b *NameRecord) int { return cmp.Compare(a.Revision, b.Revision) })
	}
	return classes
}

// Newer returns the names of the class whose revision is greater than index.
func (c *NameClass) Newer(index uint64) []*NameRecord {
	at, _ := slices.BinarySearchFunc(c.Records, index+1, func(r *NameRecord, index uint64) int {
		return cmp.Compare(r.Revision, index)
	})
	return c.Records[at:]
}
