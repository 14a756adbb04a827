package fsm

import (
	"cmp"
	"time"
)

const (
	// lossWindow is the time without a loss that ends a series of them.
	lossWindow = 10 * time.Minute
	// unstableAfter is the length of a series that is no coincidence.
	unstableAfter = 3
)

// Losses is a series of losses of a link that stood (protocol L6).
type Losses struct {
	Count uint32
	Last  time.Time
	Node  string // It held the accepting end at the last loss.
	// Source held the dialling end then. It is empty for a loss from before schema 8.
	Source string
}

// Unstable reports whether the link is being lost again and again.
func (l Losses) Unstable(now time.Time) bool {
	return l.Count >= unstableAfter && now.Sub(l.Last) < lossWindow
}

// withLoss returns a copy of a link that counts the loss which its source reports.
//
// Whether a node caused a loss shows only later: b1 is killed, a1 reports the link as lost, and then
// b1's session ends. So each loss first judges the one before it, and takes its place if a node was at
// fault. However often b1 restarts, the count stays at one. So it does in a rollout, where each loss has
// another source.
func (a *applier) withLoss(old *Link) *Link {
	if !a.witnesses() || old.Status != LinkApplied {
		return old
	}
	if source, ok := a.Node(old.SourceNode); ok && source.SharesID() {
		return old // The other process may have dialled the link, which says nothing about the line.
	}
	link, before := *old, old.Losses
	link.Losses = Losses{Count: before.Count, Last: a.now(), Node: old.DestNode}
	if a.meta.ActiveSchema >= goodbyeSchema {
		link.Losses.Source = old.SourceNode
	}
	switch {
	case before.Count == 0 || a.now().Sub(before.Last) >= lossWindow:
		link.Losses.Count = 1
	case a.runsSince(old, cmp.Or(before.Source, old.SourceNode), before.Last) && a.runsSince(old, before.Node, before.Last):
		link.Losses.Count++
	}
	return &link
}

// runsSince reports whether a node has had its present session since before a time. From HoldDownSchema on
// a session that a sidecar has continued counts as the same, since a firewall may reset it together with the link.
// For the same reason an end of the lost link may be between two such sessions.
func (t *tables) runsSince(lost *Link, nodeID string, since time.Time) bool {
	node, ok := t.Node(nodeID)
	if !ok {
		return false
	}
	session, connected := node.CommandSession()
	between := !connected && node.LastSession.Held && lost.End(node.Group) == nodeID
	if t.holdsDown() && (session.Continued || between) {
		return node.StartedAt.Before(since)
	}
	return connected && session.RegisteredAt.Before(since)
}
