package fsm

import (
	"cmp"
	"slices"
	"strings"
	"unique"

	"github.com/slim-cp/slim-cp/fsm/topology"
	"github.com/slim-cp/slim-cp/internal/namerules"
)

// groupsKey stands for a list of groups in eight bytes.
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

// Class stands for all that the paths of a name depend on, beside the topology. Names of one class
// have the same routes. It is comparable.
type Class struct {
	groups groupsKey
	// special is zero if the groups alone decide, as for most names.
	special unique.Handle[specialClass]
}

// specialClass is what a rule or the other instances of a service add to a class.
type specialClass struct {
	shape unique.Handle[string] // of the service, or of the name alone
	rule  *namerules.Rule
	first string // part of the name, if the rule depends on it
	// replies says that sessions may meet a dead end, and are to be kept from it.
	replies bool
}

// Groups returns the announcing groups that get routes, the oldest first.
func (c Class) Groups() []string { return c.groups.list() }

// ruledClass is the class of a name without other instances under some rules.
type ruledClass struct {
	rules *namerules.Set
	class Class
}

// ClassOf returns the class of a name. It is asked for each route of a fleet, so a rule is looked
// up only once for a record.
func (t *tables) ClassOf(record *NameRecord) Class {
	s := t.serviceOf(&record.Name)
	switch {
	case record.ruled == nil: // the record was made outside this package
		return t.classOf(&record.Name, keyOfGroups(record.Groups()), s)
	case s != nil && len(s.sites) > 1 || !t.rules.Enforced():
		return t.classOf(&record.Name, record.origin, s)
	}
	known := record.ruled.Load()
	if known == nil || known.rules != t.rules {
		known = &ruledClass{rules: t.rules, class: t.classOf(&record.Name, record.origin, nil)}
		record.ruled.Store(known)
	}
	return known.class
}

// ClassAlone returns the class that a name would have if these groups announced it, and there were
// no other instance. The nodes that would forward it confirm its withdrawal (protocol N9).
func (t *tables) ClassAlone(name Name, groups []string) Class {
	return t.classOf(&name, keyOfGroups(groups), nil)
}

func (t *tables) classOf(name *Name, groups groupsKey, s *service) Class {
	class, special := Class{groups: groups}, specialClass{rule: t.enforcedRule(name)}
	limited, nearest := false, false
	if rule := special.rule; rule != nil {
		limited, nearest = rule.LimitsAudience(), rule.Nearest
		for group := range strings.SplitSeq(groups.Value(), groupSeparator) {
			if !rule.MayAnnounce(name.C0, group) {
				class.groups = keyOfGroups(mayAnnounce(rule, name.C0, groups.list()))
				break
			}
		}
	}
	special.replies = s != nil && t.mayStrand(s)
	switch {
	case s != nil && len(s.sites) > 1 && t.flows() && (nearest || special.replies || t.graph.HasRing()):
		special.shape = s.shape()
	case limited, nearest && strings.Contains(class.groups.Value(), groupSeparator):
		special.shape = unique.Make(siteSeparator + class.groups.Value())
	default:
		return class
	}
	if special.rule != nil && special.rule.UsesOwner() {
		special.first = name.C0
	}
	class.special = unique.Make(special)
	return class
}

// mayAnnounce deletes the groups from a list that a rule, if any, refuses.
func mayAnnounce(rule *namerules.Rule, first string, groups []string) []string {
	return slices.DeleteFunc(groups, func(group string) bool { return rule != nil && !rule.MayAnnounce(first, group) })
}

func (c specialClass) describe() topology.Service {
	parts := strings.Split(c.shape.Value(), siteSeparator)
	described := topology.Service{Root: parts[0], Away: map[string]bool{}, Replies: c.replies}
	for _, joined := range parts[1:] {
		joined, away := strings.CutSuffix(joined, awayMark)
		if groups := mayAnnounce(c.rule, c.first, splitGroups(joined)); len(groups) > 0 {
			described.Sites = append(described.Sites, groups)
			for _, group := range groups {
				all, known := described.Away[group]
				described.Away[group] = away && (all || !known)
			}
		}
	}
	// Without their refused groups two sites may be the same.
	slices.SortFunc(described.Sites, slices.Compare)
	described.Sites = slices.CompactFunc(described.Sites, slices.Equal)
	if c.rule != nil {
		described.Nearest = c.rule.Nearest
		described.Audience, described.Limited = c.rule.Audience(c.first)
	}
	return described
}

// layout returns the paths of all instances of a class's service; nil if its groups alone decide.
func (c Class) layout(graph *topology.Graph) *topology.Layout {
	if c.special == (unique.Handle[specialClass]{}) {
		return nil
	}
	return graph.Layout(c.special, c.special.Value().describe)
}

func (c Class) forest(graph *topology.Graph) *topology.Forest {
	if layout := c.layout(graph); layout != nil {
		return layout.Forest(c.Groups())
	}
	return graph.Forest(c.Groups())
}

// Paths returns the paths of the names of a class.
func (v *View) Paths(class Class) *topology.Forest { return class.forest(v.graph) }

// SharedRoot returns the group at which the tree begins that the instances of a class's service
// share; empty if each has its own.
func (v *View) SharedRoot(class Class) string {
	if layout := class.layout(v.graph); layout != nil {
		return layout.Root
	}
	return ""
}

// Anchors reports whether messages for a name would go elsewhere if the links of a group were
// avoided: the group is the root of a tree between others, or callers prefer it as the nearest.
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
	Groups []string // of the class
	// Records are in order of revision. There is at least one. If the revision of a service is newer
	// than that of its record, all records of the class have that same one.
	Records []*NameRecord
}

// NameClasses returns the classes in order of their first name. It visits every name.
func (v *View) NameClasses() []*NameClass {
	type key struct {
		class    Class
		revision uint64
	}
	var classes []*NameClass
	known := map[key]*NameClass{} // looked up only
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
