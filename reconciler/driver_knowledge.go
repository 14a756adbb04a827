package reconciler

import (
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// holdsLinks reports whether the node is an end of a link.
func (d *target) holdsLinks(view *fsm.View) bool {
	for link := range view.LinksOf(d.id) {
		if link.Live() {
			return true
		}
	}
	return false
}

// knowledge is what a view says of the links in the node's lists.
func (d *target) knowledge(view *fsm.View) mirror.Knowledge {
	known := mirror.Knowledge{Forgotten: func(linkID string, name fsm.Name) bool { return d.forgotten(view, linkID, name) }}
	known.Key = view.NameKey
	known.Revision = func(linkID string) uint64 {
		if link, ok := view.Link(linkID); ok {
			return link.RevisionAt(d.id)
		}
		return 0
	}
	known.Keepalive = func(linkID string) bool {
		link, ok := view.Link(linkID)
		return ok && push.Enforced(view, link).GetKeepalive() != nil
	}
	known.Peer = func(linkID string) string {
		if link, ok := view.Link(linkID); ok {
			if peer, ok := view.Node(link.PeerOf(d.id)); ok {
				return peer.LocalID
			}
		}
		return ""
	}
	return known
}

// forgotten judges a route over an incoming connection that is there when the
// node is first listed: set before the stream began, it can no longer be deleted
// (protocol N6). A session that this leadership found may have set some itself:
// those that were not wanted before it began. Where this errs the node tells when
// it is asked to delete the route.
func (d *target) forgotten(view *fsm.View, linkID string, name fsm.Name) bool {
	if d.keptRoutes() {
		return false
	}
	// Stamps of the state do not tell: they may be of a clock that runs ahead of
	// this leader's (protocol D6).
	if _, found := d.l.found[d.session.Name]; !found {
		return true
	}
	link, linked := view.Link(linkID)
	record, announced := view.NameRecord(name)
	return linked && announced && d.predatesSession(link, record)
}

func (d *target) predatesSession(link *fsm.Link, record *fsm.NameRecord) bool {
	return max(link.RevisionAt(d.id), record.Revision) < d.session.Epoch
}
