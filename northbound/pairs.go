package northbound

import (
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// unlinkedPairFinder finds the pairs of groups that the topology links and that have no link. It must
// observe all links, whatever the caller's filter: a pair whose link is filtered out of the list is not
// unlinked.
type unlinkedPairFinder struct {
	view      *fsm.View
	obstacles *diagnose.LinkObstacles
	// withDeletedLink has the pairs with a deleted link that its source node still has.
	withDeletedLink map[[2]string]struct{}
}

func newUnlinkedPairFinder(view *fsm.View) *unlinkedPairFinder {
	return &unlinkedPairFinder{view: view, obstacles: diagnose.NewLinkObstacles(view), withDeletedLink: map[[2]string]struct{}{}}
}

// observeLink records a link's pair if the link is deleted but its source still has it.
func (p *unlinkedPairFinder) observeLink(link *fsm.Link) {
	if !link.Live() && !link.Gone {
		a, b := min(link.SourceGroup, link.DestGroup), max(link.SourceGroup, link.DestGroup)
		p.withDeletedLink[[2]string{a, b}] = struct{}{}
	}
}

// isUnlinked reports whether groups a and b, with a < b, have no link. observeLink must have been
// called for all links.
func (p *unlinkedPairFinder) isUnlinked(a, b string) bool {
	_, linked := p.view.LinkBetween(a, b)
	_, dropping := p.withDeletedLink[[2]string{a, b}]
	return !linked && !dropping
}

func (p *unlinkedPairFinder) pendingEntry(a, b string) *controlplanepb.LinkEntry {
	const none = "-"
	_, text := p.obstacles.Obstacle(a, b)
	return &controlplanepb.LinkEntry{
		Id:           "pending|" + a + "|" + b,
		LinkId:       none,
		SourceNodeId: a,
		DestNodeId:   b,
		DestEndpoint: none,
		Status:       controlplanepb.LinkStatus_LINK_STATUS_PENDING,
		StatusMsg:    text,
	}
}
