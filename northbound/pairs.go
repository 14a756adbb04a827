package northbound

import (
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/diagnose"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// pairs finds the pairs of groups that the topology links and that have no
// link. It looks at all links, whatever the caller filters by: a pair is not
// unlinked because its link was asked out of the list.
type pairs struct {
	view      *fsm.View
	obstacles *diagnose.Pairs
	// dropping holds pairs whose deleted link its source still has.
	dropping map[[2]string]struct{}
}

func newPairs(view *fsm.View) *pairs {
	return &pairs{view: view, obstacles: diagnose.NewPairs(view), dropping: map[[2]string]struct{}{}}
}

// note takes a link of the view into account.
func (p *pairs) note(link *fsm.Link) {
	if !link.Live() && !link.Gone {
		a, b := min(link.SourceGroup, link.DestGroup), max(link.SourceGroup, link.DestGroup)
		p.dropping[[2]string{a, b}] = struct{}{}
	}
}

// unlinked reports whether a pair, in order, has no link. All links must have been noted.
func (p *pairs) unlinked(a, b string) bool {
	_, linked := p.view.LinkBetween(a, b)
	_, dropping := p.dropping[[2]string{a, b}]
	return !linked && !dropping
}

func (p *pairs) entry(a, b string) *controlplanepb.LinkEntry {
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
