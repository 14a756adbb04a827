package pin

import (
	"strings"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Mark ends the last component of a pinned route's name.
const Mark = " (pinned by slim-cp)"

// IsMarked reports whether a name is that of a pinned route.
func IsMarked(name *dataplanepb.Name) bool {
	return strings.HasSuffix(name.GetStrName().GetStrComponent_2(), Mark)
}

// Plain returns a last component that does not end in the mark.
func Plain(component string) string {
	for marked := true; marked; {
		component, marked = strings.CutSuffix(component, Mark)
	}
	return component
}
