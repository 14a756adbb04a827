package fsm

import (
	"cmp"
	"time"
)

const (
	// lossWindow is how long a link must keep its connection before its count of lost connections starts again.
	lossWindow = 10 * time.Minute
	// unstableAfterLosses is how many losses in a series make a link unstable.
	unstableAfterLosses = 3
)

// Losses counts how often a link that was up has lost its connection in short succession, and describes
// the last loss (protocol L6).
type Losses struct {
	Count uint32
	Last  time.Time
	Node  string // the node at the accepting end at the last loss
	// Source is the node at the dialling end at the last loss. It is empty for a loss from before schema 8.
	Source string
}

// Unstable reports whether the link keeps losing its connection.
func (l Losses) Unstable(now time.Time) bool {
	return l.Count >= unstableAfterLosses && now.Sub(l.Last) < lossWindow
}

// withLossRecorded returns a copy of a link with one more loss of its connection recorded.
//
// Losses that a node's restart has caused are not to count, but the cause shows only later: node b1 is
// killed, node a1 reports the link as lost, and only then b1's session ends. So each loss first
// re-evaluates the previous loss, and replaces it if a node was at fault. However often b1 restarts,
// the count stays at one. It also stays at one in a rollout, where each loss has another source.
func (a *applier) withLossRecorded(old *Link) *Link {
	if !a.hasSiblingSchema() || old.Status != LinkApplied {
		return old
	}
	if source, ok := a.Node(old.SourceNode); ok && source.SharesID() {
		return old // Two processes use the source's id. The other one may have dialled the link, so this loss is no sign of a bad network.
	}
	link, before := *old, old.Losses
	link.Losses = Losses{Count: before.Count, Last: a.now(), Node: old.DestNode}
	if a.meta.ActiveSchema >= goodbyeSchema {
		link.Losses.Source = old.SourceNode
	}
	switch {
	case before.Count == 0 || a.now().Sub(before.Last) >= lossWindow:
		link.Losses.Count = 1
	case a.hasRunSince(old, cmp.Or(before.Source, old.SourceNode), before.Last) && a.hasRunSince(old, before.Node, before.Last):
		link.Losses.Count++
	}
	return &link
}

// hasRunSince reports whether a node has run without a restart since before a time, judged by the age
// of its session. From schema 9 on, a sidecar's reconnect is no restart, since a firewall may reset its
// stream together with the link. For the same reason, a node with a sidecar at an end of the lost link
// need not be connected at the moment.
func (t *tables) hasRunSince(lost *Link, nodeID string, since time.Time) bool {
	node, ok := t.Node(nodeID)
	if !ok {
		return false
	}
	session, connected := node.CommandSession()
	between := !connected && node.LastSession.HasSidecar && lost.End(node.Group) == nodeID
	if t.hasHoldDownSchema() && (session.Continued || between) {
		return node.StartedAt.Before(since)
	}
	return connected && session.RegisteredAt.Before(since)
}
