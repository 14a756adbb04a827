package rows

import (
	"strings"

	"github.com/slim-cp/slim-cp/fsm"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// NotLinked is the state of two groups that have no link, and should have none.
const NotLinked = "NOT_LINKED"

// PairState returns the state of the link between two groups. Without a link, it costs a pass over the topology.
func PairState(view *fsm.View, a, b string) string {
	if link, ok := view.LinkBetween(a, b); ok {
		return link.Status.String()
	}
	for first, second := range view.WantedPairs() {
		if first == min(a, b) && second == max(a, b) {
			return fsm.LinkPending.String()
		}
	}
	return NotLinked
}

// LinkOfEntry returns the row of a link of which only upstream's entry is known.
func LinkOfEntry(entry *controlplanepb.LinkEntry) *slimcppb.LinkRow {
	row := &slimcppb.LinkRow{Entry: entry, State: "UNKNOWN"}
	row.SourceGroup, _, _ = strings.Cut(entry.GetSourceNodeId(), "/")
	row.DestGroup, _, _ = strings.Cut(entry.GetDestNodeId(), "/")
	switch {
	case entry.GetDeleted():
		row.State = fsm.LinkDeleted.String()
	case entry.GetStatus() != controlplanepb.LinkStatus_LINK_STATUS_UNSPECIFIED:
		row.State = strings.TrimPrefix(entry.GetStatus().String(), "LINK_STATUS_")
	}
	return row
}
