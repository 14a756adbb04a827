package pin

import (
	"strings"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Suffix ends the last component of a pinned route's name.
const Suffix = " (pinned by slim-cp)"

// IsPinned reports whether a name belongs to a pinned route.
func IsPinned(name *dataplanepb.Name) bool {
	return strings.HasSuffix(name.GetStrName().GetStrComponent_2(), Suffix)
}

// TrimSuffix returns a name's last component without any trailing Suffix.
func TrimSuffix(component string) string {
	for found := true; found; {
		component, found = strings.CutSuffix(component, Suffix)
	}
	return component
}

// SpareID is the instance id of a spare route: a plain route that a node has for a moment, so that a
// pinned route is not the first of its service. It is no valid UUID, and none of SLIM's reserved ids.
var SpareID = [16]byte([]byte("slim-cp: spare\x00\x00"))
