package reconciler

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

const (
	// maxHarmless routes that cannot be deleted end their link, although they mislead no message
	// (protocol N6). Fewer cost the node only some memory, and a new link would cost messages.
	maxHarmless = 1000
	// undeletableInterval is how often at most the link of a pair is made anew for such routes.
	undeletableInterval = time.Second
)

// undeletableLog remembers when the link of a pair of groups was last made anew because
// of an undeletable route. A new link has another id, so the pair counts.
type undeletableLog struct {
	mu    sync.Mutex
	pairs map[[2]string]time.Time
	// harmless has, by node id, the services of the routes that have to stay and mislead nothing so far.
	harmless map[string]map[string]bool
}

func newUndeletableLog() *undeletableLog {
	return &undeletableLog{pairs: map[[2]string]time.Time{}, harmless: map[string]map[string]bool{}}
}

// allow returns how long it is until the link may be made anew; 0 is now, and is
// noted.
func (g *undeletableLog) allow(link *fsm.Link) time.Duration {
	key := [2]string{min(link.SourceGroup, link.DestGroup), max(link.SourceGroup, link.DestGroup)}
	g.mu.Lock()
	defer g.mu.Unlock()
	wait := undeletableInterval - time.Since(g.pairs[key])
	if wait <= 0 {
		g.pairs[key] = time.Now()
	}
	return max(wait, 0)
}

// undeletableRoute is a route over a live link that is not wanted, and that its node cannot delete.
type undeletableRoute struct {
	link     *fsm.Link
	misleads bool
}

// removeUndeletable removes routes that the node cannot delete: only the end of the
// connection does. If a route misleads messages it must go now; harmless ones stay
// until there are many. A source that is not reached ends
// the connection when it comes back, or when it departs.
func (d *driver) removeUndeletable(view *fsm.View, routes []undeletableRoute) {
	for _, route := range routes {
		if !route.misleads && len(slices.Collect(d.mirror.link(route.link.ID).names(true))) < maxHarmless {
			continue
		}
		wait := reachPause
		if d.l.nodeReached(view, route.link.SourceNode) {
			wait = d.l.undeletable.allow(route.link)
		}
		if wait > 0 {
			d.l.timers.AddAfter(timerKey(timerMark, d.id), wait)
		} else {
			d.l.replaceLink(route.link, "a route over it can no longer be deleted", timerKey(timerMark, d.id))
		}
	}
}

// maxInstances bounds how many instances of a service are looked at for one route.
const maxInstances = 100

// noteStale takes down a route that is not wanted and has to stay, if it misleads messages, and
// reports whether it does. A session's first message names no instance, so the route of an instance
// that has ended misleads too, if another instance is somewhere else. Any route misleads that still
// leads to an evicted node, or whose connection has outlived the record of its link.
func (d *driver) noteStale(with *comparison, route routeKey) bool {
	_, misleads := with.view.NameRecord(route.name.Name())
	link, known := with.view.Link(route.linkID)
	barred := !known || with.view.Evicted(link.SourceGroup, strings.TrimPrefix(link.SourceNode, link.SourceGroup+"/"))
	misleads = (misleads || barred) && !isPing(route.name.Name())
	seen := 0
	for record := range with.view.Instances(route.name.Name()) {
		if seen++; misleads || seen > maxInstances {
			break
		}
		misleads = !isPing(record.Name) && !wanted(with.forwarding, route.linkID, markedName{record.Key, record})
	}
	if misleads {
		d.batch.stale[route.linkID] = true
		return true
	}
	g := d.l.undeletable
	g.mu.Lock()
	if g.harmless[d.id] == nil {
		g.harmless[d.id] = map[string]bool{}
	}
	g.harmless[d.id][fsm.ServiceOf(route.name.Name())] = true
	g.mu.Unlock()
	if d.l.changedAt.Load() > with.view.Index() { // that change may have found the node not yet noted
		d.l.timers.AddAfter(timerKey(timerMark, d.id), undeletableInterval)
	}
	return false
}

// forget drops the services of a node that is about to compare all its routes, and so to note them anew.
func (g *undeletableLog) forget(nodeID string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.harmless, nodeID)
}

// reviewHarmless has nodes look again at the routes that they could not delete. Such a route may
// mislead an instance of its service that is new or has another way, and its node need not be among
// the forwarders of that.
func (l *leadership) reviewHarmless(view *fsm.View, changes fsm.Changes) {
	changed := slices.Clone(changes.Services)
	for _, change := range changes.Names {
		changed = append(changed, change.Name)
	}
	g := l.undeletable
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, services := range g.harmless {
		_, known := view.Node(id)
		if !known || slices.ContainsFunc(changed, func(name fsm.Name) bool { return services[fsm.ServiceOf(name)] }) {
			l.timers.AddAfter(timerKey(timerMark, id), undeletableInterval)
			delete(g.harmless, id)
		}
	}
}

// staleLinks returns the links with routes that mislead messages, as the state keeps them.
func (d *driver) staleLinks(view *fsm.View) []string {
	if view.ActiveSchema() < fsm.FlowSchema || len(d.batch.stale) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(d.batch.stale))[:min(len(d.batch.stale), fsm.MaxFailures)]
}
