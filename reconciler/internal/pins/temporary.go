package pins

import (
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

// A node stores one text for all instances of a service: that of the first to come. It keeps the text
// until the last has gone, and computes from it the hashes that it sends to a sibling that connects
// (protocol E19). So a pinned route must never be the first of its service.
//
// A node with peers gets pins only for names of its own applications, which came first. But such an
// application may leave while the command is under way. A temporary route therefore holds the plain text:
//
//	set     shop/rooms/r1                        temporary id    over link 7
//	set     shop/rooms/r1 (pinned by slim-cp)    id 1            over link 7
//	delete  shop/rooms/r1                        temporary id    over link 7
//
// The three are commands of one request, with no wait between them. The mirror has no temporary routes. One
// that stays is found by a route list, and is then an unwanted route like any other.

// TemporaryRoutes returns the temporary routes for pins, the routes that a request sets with the pin's suffix.
// A service gets one, unless it has another route over the same link that is there all the while.
// removed are the routes that may be gone when a pin is set.
func TemporaryRoutes(view *fsm.View, m *mirror.Mirror, pins, removed []mirror.Key) (temporaries []mirror.Key) {
	if len(pins) == 0 {
		return nil
	}
	isRemoved := make(map[mirror.Key]bool, len(removed))
	for _, route := range removed {
		isRemoved[route] = true
	}
	hasTemporary := map[fsm.Name]bool{} // Over two links, a temporary route would stay at the peers (E15).
	for _, route := range pins {
		temporary := route.Name.Name()
		temporary.ID = fsm.TemporaryID
		if !hasTemporary[temporary] && !keepsOtherInstance(view, m, route, isRemoved) {
			hasTemporary[temporary] = true
			temporaries = append(temporaries, mirror.Key{LinkID: route.LinkID, Name: temporary.Key()})
		}
	}
	return temporaries
}

// keepsOtherInstance reports whether the node is known to route another instance of a route's service
// over the same link, and keeps that route.
func keepsOtherInstance(view *fsm.View, m *mirror.Mirror, route mirror.Key, isRemoved map[mirror.Key]bool) bool {
	if m.RoutesAreGuessed {
		return false
	}
	for record := range view.Instances(route.Name.Name()) {
		other := mirror.Key{LinkID: route.LinkID, Name: record.Key}
		if other != route && !isRemoved[other] && m.HasRoute(other.LinkID, other.Name) {
			return true
		}
	}
	return false
}
