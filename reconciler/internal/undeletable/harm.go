package undeletable

import (
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

const (
	// MaxHarmlessRoutes is how many routes a node may keep that it cannot delete and that mislead no
	// message (protocol N6). Only a new link removes them, and that would cost messages. But they slow
	// the node's route list down, by about 0.6 s for 2,000 routes, and that list must come well within
	// the reconciler's unverifiedTimeout.
	MaxHarmlessRoutes = 4000
	// minRoutesToReplace is the least number of harmless undeletable routes for which a link is replaced.
	minRoutesToReplace = 1000
	// maxInstances bounds how many instances of a service are checked for one route.
	maxInstances = 100
)

// Misleads reports whether an unwanted route takes messages from an application. A session's
// first message names no instance, so the route of an instance that has ended misleads too, if another
// instance is somewhere else. A route always misleads if it leads to an evicted node, or goes over a
// connection whose link the state no longer has.
func Misleads(view *fsm.View, forwarding fsm.ForwardingLinks, route mirror.Key) bool {
	_, announced := view.NameRecord(route.Name.Name())
	link, known := view.Link(route.LinkID)
	barred := !known || view.Evicted(link.SourceGroup, strings.TrimPrefix(link.SourceNode, link.SourceGroup+"/"))
	if (announced || barred) && !desired.IsPing(route.Name.Name()) {
		return true
	}
	seen := 0
	for record := range view.Instances(route.Name.Name()) {
		if seen++; seen > maxInstances {
			break
		}
		if !desired.IsPing(record.Name) && !desired.ShouldRouteOver(forwarding, route.LinkID, desired.FromRecord(record)) {
			return true
		}
	}
	return false
}

// CrowdedLink returns the id of the link to replace because the node has too many
// undeletable routes, or "". The leader mirrors each of them, so it allows fewer where memory is short.
func CrowdedLink(view *fsm.View, m *mirror.Mirror) (fullest string) {
	allowed := MaxHarmlessRoutes
	if limit, _ := view.NameLimit(); limit != nil {
		allowed = int(min(MaxHarmlessRoutes, limit.GetCapacity()/10))
	}
	total, most := 0, 0
	for id, installed := range m.Links() {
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
