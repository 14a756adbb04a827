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
	// maxHarmlessRoutes is how many routes a node may keep that it cannot delete and that mislead no
	// message (protocol N6). Only a new link removes them, and that would cost messages. But they slow
	// the node's route list down, by about 0.6 s for 2,000 routes, and that list must come well within
	// unverifiedTimeout.
	maxHarmlessRoutes = 4000
	// minRoutesToReplace is the least number of harmless undeletable routes for which a link is replaced.
	minRoutesToReplace = 1000
	// undeletableInterval is the least time between two replacements of the link between the same two
	// groups, to remove undeletable routes.
	undeletableInterval = time.Second
)

// replaceLimiter limits how often the link of a pair of groups is replaced for an undeletable route. A
// new link has another id, so the limit is by pair.
type replaceLimiter struct {
	mu                    sync.Mutex
	replacedAtByGroupPair map[[2]string]time.Time
}

func newReplaceLimiter() *replaceLimiter {
	return &replaceLimiter{replacedAtByGroupPair: map[[2]string]time.Time{}}
}

// reserve returns the time until a link may be replaced. If that is 0, it records the replacement.
func (g *replaceLimiter) reserve(link *fsm.Link) time.Duration {
	key := [2]string{min(link.SourceGroup, link.DestGroup), max(link.SourceGroup, link.DestGroup)}
	g.mu.Lock()
	defer g.mu.Unlock()
	wait := undeletableInterval - time.Since(g.replacedAtByGroupPair[key])
	if wait <= 0 {
		g.replacedAtByGroupPair[key] = time.Now()
	}
	return max(wait, 0)
}

// undeletableRoute is a route over a live link that is not wanted, and that its node cannot delete.
type undeletableRoute struct {
	link *fsm.Link
	name fsm.NameKey
	harm string // empty if the route does no harm
}

// isEquivalent reports whether two routes are over the same link and both harmful or both harmless, so
// that a plan needs only one of them.
func (r undeletableRoute) isEquivalent(other undeletableRoute) bool {
	return r.link == other.link && (r.harm == "") == (other.harm == "")
}

// replaceLinksOfUndeletable replaces the links of routes that the node cannot delete, since only the end of a
// connection removes them. A route that misleads messages must go now; harmless ones stay until there
// are many. It waits for an unreachable source, whose connection ends when it comes back or departs.
func (d *routeDriver) replaceLinksOfUndeletable(view *fsm.View, routes []undeletableRoute) {
	if len(routes) == 0 {
		return
	}
	crowded := d.linkWithTooManyUndeletable(view)
	for _, route := range routes {
		if route.harm == "" && route.link.ID != crowded {
			continue
		}
		wait := replicaPollInterval
		if d.l.isNodeReplicaReachable(view, route.link.SourceNode) {
			wait = d.l.replaceLimiter.reserve(route.link)
		}
		if wait > 0 {
			d.setTimer(timerCompareAll, wait)
		} else {
			if view.CanReplace(route.link) {
				d.logger.Info("only a new link removes a route", "route", route.name.Name(), "link", route.link.ID,
					"harm", cmp.Or(route.harm, "the node keeps too many such routes"))
			}
			reason := fmt.Sprintf("a route over it can no longer be deleted: %.200q at node %s", route.name.Name(), d.id)
			d.l.replaceLink(route.link, reason, timerKey(timerCompareAll, d.id))
		}
	}
}

// linkWithTooManyUndeletable returns the id of the link to replace because the node has too many
// undeletable routes, or "". The leader mirrors each of them, so it allows fewer where memory is short.
func (d *routeDriver) linkWithTooManyUndeletable(view *fsm.View) (fullest string) {
	allowed := maxHarmlessRoutes
	if limit, _ := view.NameLimit(); limit != nil {
		allowed = int(min(maxHarmlessRoutes, limit.GetCapacity()/10))
	}
	total, most := 0, 0
	for id, installed := range d.mirror.Links() {
		if link, ok := view.Link(id); !ok || !link.Live() {
			continue // These routes are about to go with their connection.
		}
		count := 0
		for range installed.RoutedNames(true) {
			count++
		}
		if total += count; count > most || count == most && id < fullest {
			fullest, most = id, count
		}
	}
	// A hub's undeletable routes may be spread so that no link has minRoutesToReplace. Its route list
	// grows all the same, so the total has a limit too.
	hardLimit := max(2*allowed, minRoutesToReplace)
	if total >= hardLimit || total >= allowed && most >= minRoutesToReplace {
		return fullest
	}
	return ""
}

// maxInstances bounds how many instances of a service are checked for one route.
const maxInstances = 100

// harmOfRoute returns why a route that a node cannot delete justifies a new link, or "" if it does not.
// It records in r which nodes must compare their routes again, and when.
func (l *leadership) harmOfRoute(with *compareContext, route mirror.Key, r *routeRechecks) string {
	if link, ok := with.view.Link(route.LinkID); ok && link.UsedBy(with.node.ID) {
		if verdict, others, isChannel := l.channels.EvaluateUndeletableRoute(with.view, route.Name.Name(), with.node, link); isChannel {
			r.nodesToRecheck = append(r.nodesToRecheck, others...)
			if !verdict.RecheckAt.IsZero() && (r.dueAt.IsZero() || verdict.RecheckAt.Before(r.dueAt)) {
				r.dueAt = verdict.RecheckAt
			}
			return verdict.Harm
		}
	}
	if misleadsMessages(with, route) {
		return "it misleads messages, and is not known to be a channel's"
	}
	return ""
}

// misleadsMessages reports whether an unwanted route takes messages from an application. A session's
// first message names no instance, so the route of an instance that has ended misleads too, if another
// instance is somewhere else. A route always misleads if it leads to an evicted node, or goes over a
// connection whose link the state no longer has.
func misleadsMessages(with *compareContext, route mirror.Key) bool {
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
		if !desired.IsPing(record.Name) && !desired.ShouldRouteOver(with.forwarding, route.LinkID, desired.FromRecord(record)) {
			return true
		}
	}
	return false
}
