package reconciler

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

const (
	// maxHarmless is how many routes a node may keep that it cannot delete and that mislead no message
	// (protocol N6). They make each of its lists longer, but a new link would cost messages.
	// A list must come well within doubtTimeout, and 2,000 of them add about 0.6 s to a real node's.
	maxHarmless = 4000
	// worthALink is the least number of them for which a link is then made anew.
	worthALink = 1000
	// undeletableInterval is how often at most the link of a pair is made anew for such routes.
	undeletableInterval = time.Second
)

// undeletableLog remembers when the link of a pair of groups was last made anew because
// of an undeletable route. A new link has another id, so the pair counts.
type undeletableLog struct {
	mu    sync.Mutex
	pairs map[[2]string]time.Time
}

func newUndeletableLog() *undeletableLog {
	return &undeletableLog{pairs: map[[2]string]time.Time{}}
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
	link *fsm.Link
	name fsm.NameKey
	harm string // It is empty if the route does none.
}

// standsFor reports whether two routes ask the same of one link, so that a plan needs only one of them.
func (r undeletableRoute) standsFor(other undeletableRoute) bool {
	return r.link == other.link && (r.harm == "") == (other.harm == "")
}

// removeUndeletable removes routes that the node cannot delete: only the end of the
// connection does. If a route misleads messages it must go now; harmless ones stay
// until there are many. A source that is not reached ends
// the connection when it comes back, or when it departs.
func (d *routeDriver) removeUndeletable(view *fsm.View, routes []undeletableRoute) {
	if len(routes) == 0 {
		return
	}
	crowded := d.crowdedLink(view)
	for _, route := range routes {
		if route.harm == "" && route.link.ID != crowded {
			continue
		}
		wait := reachPause
		if d.l.nodeReached(view, route.link.SourceNode) {
			wait = d.l.undeletable.allow(route.link)
		}
		if wait > 0 {
			d.after(timerMark, wait)
		} else {
			if view.CanReplace(route.link) {
				d.logger.Info("only a new link removes a route", "route", route.name.Name(), "link", route.link.ID,
					"harm", cmp.Or(route.harm, "the node keeps too many such routes"))
			}
			reason := fmt.Sprintf("a route over it can no longer be deleted: %.200q at node %s", route.name.Name(), d.id)
			d.l.replaceLink(route.link, reason, timerKey(timerMark, d.id))
		}
	}
}

// crowdedLink returns the id of the link that has to go because the node keeps too many undeletable
// routes, or nothing. The leader mirrors each of them, so there are fewer where memory is short.
func (d *routeDriver) crowdedLink(view *fsm.View) (fullest string) {
	allowed := maxHarmless
	if limit, _ := view.NameLimit(); limit != nil {
		allowed = int(min(maxHarmless, limit.GetCapacity()/10))
	}
	total, most := 0, 0
	for id, held := range d.mirror.Links() {
		if link, ok := view.Link(id); !ok || !link.Live() {
			continue // These routes are about to go with their connection.
		}
		count := 0
		for range held.Names(true) {
			count++
		}
		if total += count; count > most || count == most && id < fullest {
			fullest, most = id, count
		}
	}
	// A hub's routes may be spread so that no link is worth it, but its lists grow all the same.
	hardLimit := max(2*allowed, worthALink)
	if total >= hardLimit || total >= allowed && most >= worthALink {
		return fullest
	}
	return ""
}

// maxInstances bounds how many instances of a service are looked at for one route.
const maxInstances = 100

// harmOf says why a route that a node cannot delete is worth a new link; nothing if it is not.
// It adds to the reviews who has to ask again.
func (l *leadership) harmOf(with *comparison, route mirror.Key, r *reviews) string {
	if link, ok := with.view.Link(route.LinkID); ok && link.UsedBy(with.node.ID) {
		if verdict, others, isChannel := l.channels.Judge(with.view, route.Name.Name(), with.node, link); isChannel {
			r.others = append(r.others, others...)
			if !verdict.Until.IsZero() && (r.at.IsZero() || verdict.Until.Before(r.at)) {
				r.at = verdict.Until
			}
			return verdict.Harm
		}
	}
	if misleads(with, route) {
		return "it misleads messages, and is not known to be a channel's"
	}
	return ""
}

// misleads reports whether an unwanted route takes messages from an application. A session's first
// message names no instance, so the route of an instance that has ended misleads too, if another
// instance is somewhere else. Any route misleads that still leads to an evicted node, or whose
// connection has outlived the record of its link.
func misleads(with *comparison, route mirror.Key) bool {
	_, announced := with.view.NameRecord(route.Name.Name())
	link, known := with.view.Link(route.LinkID)
	barred := !known || with.view.Evicted(link.SourceGroup, strings.TrimPrefix(link.SourceNode, link.SourceGroup+"/"))
	if (announced || barred) && !desired.IsPing(route.Name.Name()) {
		return true
	}
	seen := 0
	for record := range with.view.Instances(route.Name.Name()) {
		if seen++; seen > maxInstances {
			break
		}
		if !desired.IsPing(record.Name) && !desired.Over(with.forwarding, route.LinkID, desired.Of(record)) {
			return true
		}
	}
	return false
}
