package diagnose

import (
	"iter"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// TrafficOf returns the traffic on a link, or nil if that is unknown. The accepting sidecar counts it,
// so received traffic goes from the link's source to its destination.
func (in Input) TrafficOf(link *fsm.Link) *slimcppb.NeighbourTraffic {
	if in.TrafficReportOf == nil || link.Status != fsm.LinkApplied {
		return nil
	}
	acceptor, ok := in.View.Node(link.DestNode)
	if !ok || acceptor.Aside.State == fsm.Unreachable { // The last report of an unreachable hub is out of date.
		return nil
	}
	return note.TrafficOf(in.TrafficReportOf(acceptor), link.SourceGroup)
}

// LinksWithTraffic returns the links whose traffic is known, with that traffic.
func (in Input) LinksWithTraffic() iter.Seq2[*fsm.Link, *slimcppb.NeighbourTraffic] {
	return func(yield func(*fsm.Link, *slimcppb.NeighbourTraffic) bool) {
		for link := range in.View.Links() {
			if traffic := in.TrafficOf(link); traffic != nil && !yield(link, traffic) {
				return
			}
		}
	}
}
