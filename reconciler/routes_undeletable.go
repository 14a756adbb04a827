package reconciler

import (
	"cmp"
	"fmt"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/undeletable"
)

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
	crowded := undeletable.CrowdedLink(view, d.mirror)
	for _, route := range routes {
		if route.harm == "" && route.link.ID != crowded {
			continue
		}
		wait := replicaPollInterval
		if d.l.isNodeReplicaReachable(view, route.link.SourceNode) {
			wait = d.l.replaceLimiter.Reserve(route.link)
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
	if undeletable.Misleads(with.view, with.forwarding, route) {
		return "it misleads messages, and is not known to be a channel's"
	}
	return ""
}
