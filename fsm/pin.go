package fsm

import (
	"strings"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// PinSuffix ends the last component of a pinned route's name, which keeps the route deletable at its node
// (protocol N14).
//
// When an application withdraws a name, its node forgets how to delete the routes whose name is equal in hashes and
// in text. But it forwards by the hashes alone. So a pinned route has the name's hashes, and a text that no
// application withdraws:
//
//	hashes of shop/rooms/r1    "shop" "rooms" "r1 (pinned by slim-cp)"
const PinSuffix = " (pinned by slim-cp)"

// IsPinnedName reports whether a name belongs to a pinned route.
func IsPinnedName(name *dataplanepb.Name) bool {
	return strings.HasSuffix(name.GetStrName().GetStrComponent_2(), PinSuffix)
}

// TrimPinSuffix returns a name's last component without any trailing PinSuffix.
func TrimPinSuffix(component string) string {
	for found := true; found; {
		component, found = strings.CutSuffix(component, PinSuffix)
	}
	return component
}

// TemporaryID is the instance id of a temporary route: a plain route that a node has for a moment, so that a
// pinned route is not the first of its service. It is no valid UUID, and none of SLIM's reserved ids.
var TemporaryID = [16]byte([]byte("slim-cp: spare\x00\x00"))
