package pins

import (
	"iter"
	"slices"

	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// PinCommands encodes the commands that pin routes at a node without peers. One command does that:
//
//	set     shop/rooms/r1 (pinned by slim-cp)    over link 7
//	delete  shop/rooms/r1                        over link 7
//
// The node does the sets of a command first, so it is never without the route. It lists a name by the
// text of its first route, so the plain route must have been there first, and no list shows a pin.
//
// So a route that an earlier driver has set may have either text. To set that text again would leave a
// route behind (E4). The command ahead therefore moves such a route to a third text, and deletes both
// others. It is empty if there is no such route.
func PinCommands(m *mirror.Mirror, routes []mirror.Key) (ahead, pin []byte) {
	var sets, deletes []byte
	for _, route := range routes {
		former := Plain
		if m.Route(route).IsPreexisting() {
			former = interim
			ahead = AppendRoute(ahead, push.RoutesToSet, route, interim)
			ahead = AppendRoute(ahead, push.RoutesToDelete, route, Plain)
			ahead = AppendRoute(ahead, push.RoutesToDelete, route, Pinned)
		}
		sets = AppendRoute(sets, push.RoutesToSet, route, Pinned)
		deletes = AppendRoute(deletes, push.RoutesToDelete, route, former)
	}
	return ahead, slices.Concat(sets, deletes)
}

// CommandBytes returns an upper bound for the size of each command of PinCommands.
func CommandBytes(routes ...mirror.Key) (bytes int) {
	for _, route := range routes {
		bytes += 3 * (push.RouteSize(route.Name, route.LinkID) + ExtraBytes)
	}
	return bytes
}

// RepinCommands encodes the commands that pin the installed routes of one name at a node with peers.
//
// A node notifies its peers only of the first and the last route of a name, and they delete by the
// subscription's id (protocol E20). If it had the plain and the pinned route at once, they would keep
// theirs for good. So a node with peers sets a new route with the pinned text at once, and an installed
// route takes two commands:
//
//	delete  shop/rooms/r1                        over link 7
//	set     shop/rooms/r1 (pinned by slim-cp)    over link 7
//
// Each name gets its own pair of commands, with no wait between the two. So the name lacks its route
// only for as long as when it alone moves to another link (protocol C4).
//
// The first route of a service must be plain, which TemporaryRoutes sees to.
func RepinCommands(m *mirror.Mirror, ofName []mirror.Key) (deletes, sets []byte) {
	for _, route := range ofName {
		if m.Route(route).IsPreexisting() { // A route that an earlier driver has set may be pinned already, so delete that form too.
			deletes = AppendRoute(deletes, push.RoutesToDelete, route, Pinned)
		}
		deletes = AppendRoute(deletes, push.RoutesToDelete, route, Plain)
		sets = AppendRoute(sets, push.RoutesToSet, route, Pinned)
	}
	return deletes, sets
}

// GroupByName yields the runs of adjacent routes that have the same name.
func GroupByName(routes []mirror.Key) iter.Seq[[]mirror.Key] {
	return func(yield func([]mirror.Key) bool) {
		for rest := routes; len(rest) > 0; {
			end := 1
			for end < len(rest) && rest[end].Name == rest[0].Name {
				end++
			}
			if !yield(rest[:end]) {
				return
			}
			rest = rest[end:]
		}
	}
}
