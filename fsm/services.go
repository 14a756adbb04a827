package fsm

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unique"
)

// service has what the routes of a service's instances depend on together: which groups announce the
// instances, and the root of their shared tree of paths (protocol N10). The state has one for each
// service with several instances. It is immutable.
type service struct {
	locations []locationCount // instance counts for each list of announcing groups, sorted by that list
	instances int
	// root is the group at the root of the one tree of paths that all instances use if their own trees
	// could form a loop. It stays the root while it has an instance, so that no route moves to a group
	// whose links are still being dialled.
	root string
	// revision is the log index at which a change of one instance last changed the routes of the others.
	revision uint64
	// locationsKey returns an interned encoding of the root and of the groups in locations. It is
	// computed lazily by readers, and only if the instances' routes depend on each other.
	locationsKey func() unique.Handle[string]
	// deadEndCache is the last result of mayHaveDeadEnd. It is reset together with locationsKey.
	deadEndCache *atomic.Pointer[deadEndResult]
}

// locationCount counts the instances of a service that have the same list of announcing groups, ordered by age.
type locationCount struct {
	groups        groupsKey
	instances     int
	awayInstances int // instances whose announcing nodes are all away (long disconnected)
}

func (s locationCount) allAway() bool { return s.awayInstances == s.instances }

// instanceLocation is the list of groups that announce one instance, and whether all its announcing
// nodes are away (long disconnected). It is zero for a name that nobody announces.
type instanceLocation struct {
	groups groupsKey
	away   bool
}

func (r *NameRecord) location() instanceLocation {
	return instanceLocation{groups: r.origin, away: r.away}
}

// serviceEntry is a row of the table of services. It is a value, so a lookup allocates nothing.
type serviceEntry struct {
	c0, c1, c2 string
	*service
}

func serviceKey(name Name) serviceEntry { return serviceEntry{c0: name.C0, c1: name.C1, c2: name.C2} }

func lessService(a, b serviceEntry) bool {
	switch {
	case a.c0 != b.c0:
		return a.c0 < b.c0
	case a.c1 != b.c1:
		return a.c1 < b.c1
	}
	return a.c2 < b.c2
}

// serviceOf returns the service of a name, nil if it has no second instance.
func (t *tables) serviceOf(name *Name) *service {
	if t.services.len() == 0 {
		return nil
	}
	entry, _ := t.services.get(serviceKey(*name))
	return entry.service
}

// HasSeveralSites reports whether the instances of a name are not all announced by the same groups.
func (t *tables) HasSeveralSites(name Name) bool {
	s := t.serviceOf(&name)
	return s != nil && len(s.locations) > 1
}

// addInstances adds more to the count of the service's instances at a location. more is negative to
// remove instances.
func (s *service) addInstances(location instanceLocation, more int) {
	if location.groups == (groupsKey{}) {
		return
	}
	s.instances += more
	at, found := slices.BinarySearchFunc(s.locations, location.groups, func(s locationCount, groups groupsKey) int {
		return strings.Compare(s.groups.Value(), groups.Value())
	})
	if !found {
		s.locations = slices.Insert(s.locations, at, locationCount{groups: location.groups})
	}
	if location.away {
		s.locations[at].awayInstances += more
	}
	if s.locations[at].instances += more; s.locations[at].instances == 0 {
		s.locations = slices.Delete(s.locations, at, at+1)
	}
}

// sameEffectOnPaths reports whether two entries of service.locations give the same paths: they have the
// same groups, and either both or neither have only instances that are away.
func sameEffectOnPaths(a, b locationCount) bool {
	return a.groups == b.groups && a.allAway() == b.allAway()
}

// These separators build service.locationsKey, and cannot be part of a group's name. awaySuffix follows
// a list of groups whose instances are all away (long disconnected).
const (
	locationSeparator = "\x01"
	awaySuffix        = "\x02"
)

// resetCaches discards the cached locationsKey and result of mayHaveDeadEnd, after the service's root
// or locations have changed.
func (s *service) resetCaches() {
	s.deadEndCache = new(atomic.Pointer[deadEndResult])
	s.locationsKey = sync.OnceValue(func() unique.Handle[string] {
		parts := append(make([]string, 0, len(s.locations)+1), s.root)
		for _, site := range s.locations {
			part := site.groups.Value()
			if site.allAway() {
				part += awaySuffix
			}
			parts = append(parts, part)
		}
		return unique.Make(strings.Join(parts, locationSeparator))
	})
}

// chooseRoot returns the root group of a service's tree of paths after a change: the previous root if
// it still has an instance, otherwise another group that had an instance before and still has one,
// otherwise "".
func (s *service) chooseRoot(before *service) string {
	has := func(group string) bool {
		return slices.ContainsFunc(s.locations, func(s locationCount) bool {
			return strings.Contains(s.groups.Value(), group) && slices.Contains(s.groups.list(), group)
		})
	}
	if has(before.root) {
		return before.root
	}
	for _, site := range before.locations {
		if at := slices.IndexFunc(site.groups.list(), has); at >= 0 {
			return site.groups.list()[at]
		}
	}
	return ""
}

// serviceBeforeChange returns the service of an instance that is about to change, or nil if the service
// has no other instance.
func (t *tables) serviceBeforeChange(name Name) *service {
	if known := t.serviceOf(&name); known != nil {
		return known
	}
	for record := range t.Instances(name) { // without a service record there is at most one instance
		if record.Name != name {
			alone := &service{}
			alone.addInstances(record.location(), 1)
			return alone
		}
	}
	return nil
}

// updateInstanceLocation updates a service when the announcing groups of one instance, or their away
// state, are about to change. Its cost grows with the service's distinct lists of groups, not with its
// instances.
func (a *applier) updateInstanceLocation(name Name, from, to instanceLocation) {
	if from == to {
		return
	}
	before := a.serviceBeforeChange(name)
	if before == nil {
		return
	}
	after := *before
	after.locations = slices.Clone(before.locations)
	after.addInstances(from, -1)
	after.addInstances(to, 1)
	if !slices.EqualFunc(before.locations, after.locations, sameEffectOnPaths) {
		if a.hasFlowSchema() {
			after.root = after.chooseRoot(before)
		}
		after.resetCaches()
		if a.hasFlowSchema() && (a.prefersNearest(name) || a.graph.HasRing() || a.graphBefore.HasRing() || a.mayHaveDeadEnd(&after) || a.mayHaveDeadEnd(before)) {
			after.revision = a.index()
			a.changes.Services = append(a.changes.Services, name)
		}
	}
	entry := serviceKey(name)
	if entry.service = &after; after.instances > 1 {
		a.services.set(entry)
		return
	}
	a.services.delete(entry)
	for _, record := range slices.Collect(a.Instances(name)) {
		if record.Name != name && record.Revision < after.revision { // the remaining instance takes over the service's revision
			changed := *record
			changed.Revision = after.revision
			a.names.set(&changed)
		}
	}
}

// loadInstance adds an instance from a snapshot to its service, before its NameRecord is stored. The
// service's caches are set up once all instances are loaded.
func (t *tables) loadInstance(record *NameRecord) {
	if known := t.serviceBeforeChange(record.Name); known != nil {
		known.addInstances(record.location(), 1) // safe in place: no view has the service yet
		entry := serviceKey(record.Name)
		entry.service = known
		t.services.set(entry)
	}
}

// NameRevision returns the log index at which an announcement or withdrawal last changed a name's
// routes, whether of the name itself or of another instance of its service.
func (t *tables) NameRevision(record *NameRecord) uint64 {
	if s := t.serviceOf(&record.Name); s != nil {
		return max(record.Revision, s.revision)
	}
	return record.Revision
}
