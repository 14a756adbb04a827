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

// queryInterval is the wait between two reads of a sibling's route list. The sibling takes commands meanwhile.
const queryInterval = 500 * time.Millisecond

// siblingQuery reads which names a sibling still routes to a node, if the node's own route list cannot
// show that (protocol C16). Either that list cannot be read, or the node is withdrawing the names of a
// lost link.
//
// Say that n1 loses a link with 50 names. Its own list shows none of them any more. But it withdraws
// them from its siblings one after the other, and a busy node stalls for 5 s at some. So n2 gets each
// name once it has left n3's list, and the others wait for as long as that list gets shorter.
type siblingQuery struct {
	since          time.Time
	routesKnown    bool // The node's own routes have been read or guessed.
	delaysAllNames bool // The mirror may have missed a lost link, so every name waits for the sibling's first answer.
	// lastResult is the latest result. The sibling's driver stores it, without the coordinator's lock.
	lastResult atomic.Pointer[siblingResult]
}

// siblingResult is what a sibling's route list has shown of its routes to a node.
type siblingResult struct {
	// namesRoutedToNode has the names that the sibling routes to the node. It is nil until a sibling has answered.
	namesRoutedToNode map[fsm.NameKey]struct{}
	// shrunkAt is when the sibling last stopped routing a name to the node that the node should no longer serve.
	shrunkAt time.Time
	// nextReadAt is when the list is read again; zero while it is being read.
	nextReadAt time.Time
}

func newSiblingQuery(node *fsm.Node, routesKnown, delaysAllNames bool) *siblingQuery {
	q, first := &siblingQuery{since: time.Now(), routesKnown: routesKnown, delaysAllNames: delaysAllNames || !routesKnown}, &siblingResult{nextReadAt: time.Now()}
	if node.Connected() && !delaysAllNames {
		first.nextReadAt = first.nextReadAt.Add(queryInterval) // Delay the first read: the node's own route list, or its report of the lost link, will probably arrive first.
	}
	q.lastResult.Store(first)
	return q
}

func awaitsLossReport(r Pending) bool { return r.Reason == slimcppb.WaitReason_WAIT_REASON_REPORT }

// applySiblingQuery takes own, a node's old routes according to its mirror, and corrects them by what a
// sibling still routes to that node. It starts the next read of the sibling's route list if that is
// due. open is false if no further read is needed.
func (b *Coordinator) applySiblingQuery(node *fsm.Node, q *siblingQuery, own []Pending, members map[string]Member) (found []Pending, open bool) {
	last := q.lastResult.Load()
	r := Pending{
		Reason: slimcppb.WaitReason_WAIT_REASON_UNREAD, NodeID: node.ID,
		names: namesNoLongerServed(b.view, node, last.namesRoutedToNode), deadline: b.queryDeadline(node, q, last),
	}
	if q.routesKnown {
		found = own
	}
	switch {
	case last.namesRoutedToNode != nil && len(r.names) == 0 || !time.Now().Before(r.deadline):
		return found, false
	case q.delaysAllNames || last.namesRoutedToNode != nil:
		found = append(slices.DeleteFunc(found, awaitsLossReport), r)
	case !slices.ContainsFunc(found, awaitsLossReport):
		return found, false
	}
	if wait := time.Until(last.nextReadAt); wait > 0 {
		b.ReplanAfter(node.Group, wait)
	} else if !last.nextReadAt.IsZero() {
		b.querySibling(node, q, members)
	}
	return found, true
}

// queryDeadline returns when to stop waiting for a sibling to drop its routes to a node. A node without
// a session may be dead, and a sibling can keep its routes to a dead node for ever. So the wait ends
// when the node's connections must have closed, unless the sibling is still dropping routes.
func (b *Coordinator) queryDeadline(node *fsm.Node, q *siblingQuery, last *siblingResult) time.Time {
	limit := timeoutForGroupSize(b.view, node, KeepaliveTimeout)
	switch end, known := b.closeDeadlines[node.ID]; {
	case node.Connected() && !q.routesKnown && last.namesRoutedToNode != nil:
		return q.since.Add(timeoutForGroupSize(b.view, node, releaseTimeout))
	case limit < KeepaliveTimeout && (q.routesKnown || !node.Connected()):
		return q.since // A failover in a group of two waits for nothing.
	case known && !node.Connected():
		limit = end.Sub(q.since)
	}
	return q.since.Add(max(limit, min(last.shrunkAt.Add(KeepaliveTimeout).Sub(q.since), releaseTimeout)))
}

// querySibling reads the route list of the responsive sibling with the highest id. Of static peers,
// only a node with a higher id drops its routes to a dead node.
func (b *Coordinator) querySibling(node *fsm.Node, q *siblingQuery, members map[string]Member) {
	for _, sibling := range slices.Backward(b.view.LinkCandidates(node.Group)) {
		peer, ok := members[sibling.ID]
		if !ok || sibling.ID == node.ID {
			continue
		}
		result, view := *q.lastResult.Load(), b.view
		q.lastResult.Store(&siblingResult{namesRoutedToNode: result.namesRoutedToNode, shrunkAt: result.shrunkAt})
		peer.PeerRoutes(node, func(names map[fsm.NameKey]struct{}, err error) {
			if err == nil && len(namesNoLongerServed(view, node, names)) < len(namesNoLongerServed(view, node, result.namesRoutedToNode)) {
				result.shrunkAt = time.Now()
			}
			if result.nextReadAt = time.Now().Add(queryInterval); err == nil {
				result.namesRoutedToNode = names
			}
			q.lastResult.Store(&result)
			b.ReplanAfter(node.Group, 0)
		})
		return
	}
}

// namesNoLongerServed returns the announced names in offered that a node neither announces nor should
// route, so that siblings must stop routing them to it. It returns nil if offered is nil.
func namesNoLongerServed(view *fsm.View, node *fsm.Node, offered map[fsm.NameKey]struct{}) map[fsm.NameKey]struct{} {
	names, forwarding := maps.Clone(offered), view.ForwardingLinks(node.ID)
	maps.DeleteFunc(names, func(key fsm.NameKey, _ struct{}) bool {
		record := desired.LookUp(view, key).Record
		_, own := desired.AnnouncerOf(view, node.ID, key.Name())
		return record == nil || own || len(forwarding.Links(record)) > 0
	})
	return names
}
