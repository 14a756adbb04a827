package fsm

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unique"
)

// service is what the routes of a name's instances have in common (protocol N10). The state has
// one for each name with several instances. It is immutable.
type service struct {
	sites     []site // in order of their groups
	instances int
	// root is the group at which a shared tree begins. It stays for as long as it has an instance,
	// so that no route moves to a group whose links are still being dialled.
	root string
	// revision is the index at which one instance last changed the routes of the others.
	revision uint64
	// shape stands for the root and the groups of the sites. Only a reader makes it, and only where
	// the instances depend on each other.
	shape func() unique.Handle[string]
	// stranding remembers what mayStrand said last. It is made with the shape.
	stranding *atomic.Pointer[stranding]
}

// site counts the instances that the same groups announce, in the same order of age.
type site struct {
	groups    groupsKey
	instances int
	away      int // of the instances
}

func (s site) allAway() bool { return s.away == s.instances }

// place is what a service knows of one instance. It is zero for a name that nobody announces.
type place struct {
	groups groupsKey
	away   bool
}

func (r *NameRecord) place() place { return place{groups: r.origin, away: r.away} }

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
	return s != nil && len(s.sites) > 1
}

// count adds instances to a site, or takes them away.
func (s *service) count(p place, more int) {
	if p.groups == (groupsKey{}) {
		return
	}
	s.instances += more
	at, found := slices.BinarySearchFunc(s.sites, p.groups, func(s site, groups groupsKey) int {
		return strings.Compare(s.groups.Value(), groups.Value())
	})
	if !found {
		s.sites = slices.Insert(s.sites, at, site{groups: p.groups})
	}
	if p.away {
		s.sites[at].away += more
	}
	if s.sites[at].instances += more; s.sites[at].instances == 0 {
		s.sites = slices.Delete(s.sites, at, at+1)
	}
}

// sameShape reports whether two sites are the same to a layout.
func sameShape(a, b site) bool { return a.groups == b.groups && a.allAway() == b.allAway() }

// These cannot be part of a group's name. In a shape, awayMark follows a site whose instances are
// all away.
const (
	siteSeparator = "\x01"
	awayMark      = "\x02"
)

// reshape sets the shape from the root and the sites.
func (s *service) reshape() {
	s.stranding = new(atomic.Pointer[stranding])
	s.shape = sync.OnceValue(func() unique.Handle[string] {
		parts := append(make([]string, 0, len(s.sites)+1), s.root)
		for _, site := range s.sites {
			part := site.groups.Value()
			if site.allAway() {
				part += awayMark
			}
			parts = append(parts, part)
		}
		return unique.Make(strings.Join(parts, siteSeparator))
	})
}

// keptRoot returns the root of a service that was another before: the same one if it still has an
// instance, otherwise a group that had one already.
func (s *service) keptRoot(before *service) string {
	has := func(group string) bool {
		return slices.ContainsFunc(s.sites, func(s site) bool {
			return strings.Contains(s.groups.Value(), group) && slices.Contains(s.groups.list(), group)
		})
	}
	if has(before.root) {
		return before.root
	}
	for _, site := range before.sites {
		if at := slices.IndexFunc(site.groups.list(), has); at >= 0 {
			return site.groups.list()[at]
		}
	}
	return ""
}

// serviceBefore returns the service of an instance that is about to change; nil if there is no
// other instance.
func (t *tables) serviceBefore(name Name) *service {
	if known := t.serviceOf(&name); known != nil {
		return known
	}
	for record := range t.Instances(name) { // there is one at most
		if record.Name != name {
			alone := &service{}
			alone.count(record.place(), 1)
			return alone
		}
	}
	return nil
}

// moveInstance notes that the place of an instance is about to change. It costs the sites of the
// service, not its instances.
func (a *applier) moveInstance(name Name, from, to place) {
	if from == to {
		return
	}
	before := a.serviceBefore(name)
	if before == nil {
		return
	}
	after := *before
	after.sites = slices.Clone(before.sites)
	after.count(from, -1)
	after.count(to, 1)
	if !slices.EqualFunc(before.sites, after.sites, sameShape) {
		if a.flows() {
			after.root = after.keptRoot(before)
		}
		after.reshape()
		if a.flows() && (a.prefersNearest(name) || a.graph.HasRing() || a.graphBefore.HasRing() || a.mayStrand(&after) || a.mayStrand(before)) {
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
		if record.Name != name && record.Revision < after.revision { // the last instance keeps the revision
			changed := *record
			changed.Revision = after.revision
			a.names.set(&changed)
		}
	}
}

// loadInstance counts an instance of a snapshot before its record is stored. The shape is made
// when all are counted.
func (t *tables) loadInstance(record *NameRecord) {
	if known := t.serviceBefore(record.Name); known != nil {
		known.count(record.place(), 1) // no view has the service yet
		entry := serviceKey(record.Name)
		entry.service = known
		t.services.set(entry)
	}
}

// NameRevision is the index at which a name's routes last changed because of announcements: its
// own, or those of other instances of its service.
func (t *tables) NameRevision(record *NameRecord) uint64 {
	if s := t.serviceOf(&record.Name); s != nil {
		return max(record.Revision, s.revision)
	}
	return record.Revision
}
