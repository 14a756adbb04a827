package release

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
)

// queryPause is the wait from a sibling's route list to the next. Commands have their turn in it.
const queryPause = 500 * time.Millisecond

// peerQuery asks a sibling which names a node still offers, where the node's own lists do not tell
// (protocol C16). Either they cannot be had, or the node is withdrawing the names of a lost link.
//
// Say that n1 loses a link with 50 names. Its own list shows none of them any more. But it tells its
// siblings of one after the other, and a busy node stalls for 5 s at some. So n2 gets each name once
// it has left n3's list, and the others wait for as long as that list gets shorter.
type peerQuery struct {
	since time.Time
	read  bool // The node's mirror is known.
	blind bool // The mirror may not know of a loss, so every name waits for the first answer.
	// last is stored by the sibling's driver, without the board's lock.
	last atomic.Pointer[peerResult]
}

// peerResult is what a sibling's route list has shown of a node.
type peerResult struct {
	// listed are the names that the sibling routes to the node; nil until one has answered.
	listed map[fsm.NameKey]struct{}
	// shrunk is when the list last lost a name that is waited for.
	shrunk time.Time
	// next is when the list is read again; zero while it is being read.
	next time.Time
}

func newPeerQuery(node *fsm.Node, read, blind bool) *peerQuery {
	q, first := &peerQuery{since: time.Now(), read: read, blind: blind || !read}, &peerResult{next: time.Now()}
	if node.Connected() && !blind {
		first.next = first.next.Add(queryPause) // Its own lists or its report are probably on their way.
	}
	q.last.Store(first)
	return q
}

func awaitsReport(r Pending) bool { return r.Reason == slimcppb.WaitReason_WAIT_REASON_REPORT }

// correctByPeer corrects the releases that a node's mirror shows by the last result, and asks for the
// next one. open is false if none is needed.
func (b *Board) correctByPeer(node *fsm.Node, q *peerQuery, own []Pending, members map[string]Member) (found []Pending, open bool) {
	last := q.last.Load()
	r := Pending{
		RouteWait: fsm.RouteWait{Reason: slimcppb.WaitReason_WAIT_REASON_UNREAD, NodeID: node.ID},
		names:     givenUp(b.view, node, last.listed), until: b.queryEnd(node, q, last),
	}
	if q.read {
		found = own
	}
	switch {
	case last.listed != nil && len(r.names) == 0 || !time.Now().Before(r.until):
		return found, false
	case q.blind || last.listed != nil:
		found = append(slices.DeleteFunc(found, awaitsReport), r)
	case !slices.ContainsFunc(found, awaitsReport):
		return found, false
	}
	if wait := time.Until(last.next); wait > 0 {
		b.ReviewAfter(node.Group, wait)
	} else if !last.next.IsZero() {
		b.askPeer(node, q, members)
	}
	return found, true
}

// queryEnd bounds a query. A node without a session may be dead, and a sibling can keep its
// routes to a dead node for ever. So the wait for it ends when its connections must have, unless
// the list shows it at work.
func (b *Board) queryEnd(node *fsm.Node, q *peerQuery, last *peerResult) time.Time {
	limit := limitIn(b.view, node, KeepaliveLimit)
	switch end, known := b.ends[node.ID]; {
	case node.Connected() && !q.read && last.listed != nil:
		return q.since.Add(limitIn(b.view, node, releaseLimit))
	case limit < KeepaliveLimit && (q.read || !node.Connected()):
		return q.since // A failover in a group of two waits for nothing.
	case known && !node.Connected():
		limit = end.Sub(q.since)
	}
	return q.since.Add(max(limit, min(last.shrunk.Add(KeepaliveLimit).Sub(q.since), releaseLimit)))
}

// askPeer reads the route list of the sibling with the highest id that answers. Of static
// peers, only one with a higher id drops its routes to a dead node.
func (b *Board) askPeer(node *fsm.Node, q *peerQuery, members map[string]Member) {
	for _, sibling := range slices.Backward(b.view.LinkCandidates(node.Group)) {
		peer, ok := members[sibling.ID]
		if !ok || sibling.ID == node.ID {
			continue
		}
		said, view := *q.last.Load(), b.view
		q.last.Store(&peerResult{listed: said.listed, shrunk: said.shrunk})
		peer.PeerRoutes(node, func(names map[fsm.NameKey]struct{}, err error) {
			if err == nil && len(givenUp(view, node, names)) < len(givenUp(view, node, said.listed)) {
				said.shrunk = time.Now()
			}
			if said.next = time.Now().Add(queryPause); err == nil {
				said.listed = names
			}
			q.last.Store(&said)
			b.ReviewAfter(node.Group, 0)
		})
		return
	}
}

// givenUp returns those of the names that a node offers which it should offer no longer; nil for nil.
func givenUp(view *fsm.View, node *fsm.Node, offered map[fsm.NameKey]struct{}) map[fsm.NameKey]struct{} {
	names, forwarding := maps.Clone(offered), view.ForwardingLinks(node.ID)
	maps.DeleteFunc(names, func(key fsm.NameKey, _ struct{}) bool {
		record := desired.LookUp(view, key).Record
		_, own := desired.AnnouncerOf(view, node.ID, key.Name())
		return record == nil || own || len(forwarding.Links(record)) > 0
	})
	return names
}
