package fsm

import (
	"slices"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// defaultHold is how long a held node may be cut off, unless the fleet configuration sets a limit.
const defaultHold = 24 * time.Hour

// Hold returns how long a held node may be cut off; 0 means without a limit (protocol H4).
func (t *tables) Hold() time.Duration {
	if graces := t.fleet.GetGraces(); graces != nil && graces.HoldMs != nil {
		return time.Duration(graces.GetHoldMs()) * time.Millisecond
	}
	return defaultHold
}

// HasSidecar reports whether a sidecar keeps the node's stream open, as far as the cluster knows. A
// present node that has a sidecar and is not connected is cut off: its links may still work (protocol H3).
func (n *Node) HasSidecar() bool {
	if session, ok := n.CommandSession(); ok {
		return session.Held
	}
	return n.LastSession.Held && n.State == NodePresent
}

// Held reports whether the node has a sidecar.
//
// Deprecated: Use HasSidecar.
func (n *Node) Held() bool { return n.HasSidecar() }

// holdSession marks a session that a sidecar opened before schema 6.
func (a *applier) holdSession(command *slimcppb.HoldSession) Result {
	name := sessionNameFromProto(command.GetSession())
	old, ok := a.SessionNode(name)
	if !ok {
		return Result{Err: ErrUnknownSession}
	}
	node := *old
	node.Sessions = slices.Clone(old.Sessions)
	node.Sessions[old.sessionIndex(name)].Held = true
	a.setNode(&node)
	a.nodeChanged(node.ID)
	return Result{NodeID: node.ID}
}

// sessionIndex returns the place of a session in Sessions, or -1.
func (n *Node) sessionIndex(name SessionName) int {
	return slices.IndexFunc(n.Sessions, func(s Session) bool { return s.Name == name })
}

// SessionHeld reports whether the state has a session, and a sidecar as its holder.
func (t *tables) SessionHeld(name SessionName) bool {
	node, ok := t.SessionNode(name)
	return ok && node.Sessions[node.sessionIndex(name)].Held
}

// nodeGone ends the hold of a node whose sidecar has lost it. The leader may have ended the session
// that brings the news already. And an older session may outlast it, if its replica has died.
// The session of another process with the same id keeps its hold.
func (a *applier) nodeGone(id string, name SessionName) {
	old, ok := a.Node(id)
	if !ok || !old.HasSidecar() {
		return
	}
	node := *old
	node.Sessions = slices.Clone(old.Sessions)
	for i, session := range old.Sessions[:old.sessionIndex(name)+1] {
		isOtherProcess := session.Name != name && session.Duplicate && old.SharesID()
		node.Sessions[i].Held = session.Held && isOtherProcess
	}
	node.LastSession.Held = node.LastSession.Held && node.LastSession.Name != name
	a.setNode(&node)
	a.nodeChanged(id)
}
