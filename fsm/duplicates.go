package fsm

import (
	"slices"
	"strings"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A node's second session usually comes from a reconnect or a reboot, while its first session is half
// open. But it may belong to a second process, as when a backup of a machine is restored beside the
// original. The leader probes both sessions, and records the result with MarkSessions (protocol S7). If
// the probes decide nothing, and before duplicateSchema, only the length of the overlap counts
// (protocol S4).

// duplicateAfter is how long two different sessions of a node must overlap to count as two processes. A
// stream that has broken silently is detected sooner, so a node that reconnects does not look like two.
const duplicateAfter = 60 * time.Second

// Duplicate returns two sessions that look like two processes with the same node id: they have
// overlapped for over 60 s, and their connection details or source hosts differ. now is a time on the
// state's clock. Neither session is ended, since the control plane cannot know which is the right one
// (protocol S4).
func (n *Node) Duplicate(now time.Time) (older, newer Session, ok bool) {
	return n.findOverlap(now, func(older, newer Session) bool { return !older.mayBeSameProcess(newer) })
}

// Overlap returns two sessions of the node that have overlapped for over 60 s. Unlike Duplicate, it
// also returns sessions with equal connection details and source hosts. Behind a load balancer, the
// sessions of a machine and of its clone look like two streams of one process.
func (n *Node) Overlap(now time.Time) (older, newer Session, ok bool) {
	return n.findOverlap(now, func(Session, Session) bool { return true })
}

func (n *Node) findOverlap(now time.Time, counts func(older, newer Session) bool) (older, newer Session, ok bool) {
	for i, newer := range n.Sessions {
		for _, older := range n.Sessions[:i] {
			began := laterTime(newer.RegisteredAt, older.RegisteredAt)
			if now.Sub(began) > duplicateAfter && !older.HalfOpen && !newer.HalfOpen && counts(older, newer) {
				return older, newer, true
			}
		}
	}
	return Session{}, Session{}, false
}

// SharesID reports whether two processes use the node's id: the leader has marked two of its sessions
// as duplicates.
func (n *Node) SharesID() bool {
	isDuplicate := func(s Session) bool { return s.Duplicate }
	first := slices.IndexFunc(n.Sessions, isDuplicate)
	return first >= 0 && slices.ContainsFunc(n.Sessions[first+1:], isDuplicate)
}

// Excludes reports whether two sessions that both answer must belong to different processes. A sidecar
// has only one stream at a time, whereas a node has one for each entry in controller.clients.
func (s Session) Excludes(other Session) bool {
	return s.HasSidecar && other.HasSidecar || !s.mayBeSameProcess(other)
}

// mayBeSameProcess reports whether two sessions may be streams of one process. It ignores their source
// ports, which differ for each stream.
func (s Session) mayBeSameProcess(other Session) bool {
	return slices.Equal(s.Details, other.Details) && hostOf(s.PeerAddress) == hostOf(other.PeerAddress)
}

func hostOf(address string) string {
	if port := strings.LastIndexByte(address, ':'); port >= 0 {
		return address[:port]
	}
	return address
}

// markProbedSessions marks sessions of a node as duplicates or as half open, according to the leader's probes.
func (a *applier) markProbedSessions(command *slimcppb.MarkSessions) Result {
	old, ok := a.Node(command.GetNodeId())
	if !ok {
		return Result{Err: ErrUnknownNode}
	}
	node := *old
	node.Sessions = slices.Clone(old.Sessions)
	for _, name := range command.GetSessions() {
		at := old.sessionIndex(sessionNameFromProto(name))
		if at < 0 {
			return Result{Err: ErrStale}
		}
		node.Sessions[at].Duplicate, node.Sessions[at].HalfOpen = command.GetDuplicate(), !command.GetDuplicate()
	}
	a.setNode(&node)
	a.addNodeToFeed(node.ID)
	return Result{NodeID: node.ID}
}

// CanPassCommands reports whether a second process uses the node's id, and could receive the node's
// commands in place of the process that gets them at present.
func (n *Node) CanPassCommands() bool { return n.nextCommandSession() >= 0 }

// nextCommandSession returns the position in Sessions of the session that should receive the node's
// commands next: the newest session of another process with the same id, or -1. It skips sessions from
// which the commands were taken before. Otherwise two processes that each have some of the links would
// pass the commands back and forth for ever.
func (n *Node) nextCommandSession() int {
	if command, _ := n.CommandSession(); !command.Duplicate {
		return -1
	}
	for at := len(n.Sessions) - 2; at >= 0; at-- {
		if session := n.Sessions[at]; session.Duplicate && !session.Demoted {
			return at
		}
	}
	return -1
}

// switchCommandSession sends a node's further commands to another process with the same node id, as if
// that process had registered again (protocol S8).
func (a *applier) switchCommandSession(command *slimcppb.PassCommands) Result {
	old, err := a.nodeOfCommandSession(command.GetNodeId(), command.GetSession())
	if err != nil {
		return Result{Err: err}
	}
	at := old.nextCommandSession()
	if at < 0 {
		return Result{Err: ErrStale}
	}
	next, last := old.Sessions[at], len(old.Sessions)-1
	next.Epoch, next.RegisteredAt = max(a.index(), old.Sessions[last].Epoch), a.now()
	node := *old
	node.Sessions = slices.Clone(old.Sessions)
	node.Sessions[last].Demoted = true
	node.Sessions = append(slices.Delete(node.Sessions, at, at+1), next)
	a.setCommandSession(&node, next)
	node.Aside = a.asideAfterSessionSwitch(old)
	a.setNode(&node)
	a.addNodeToFeed(node.ID)
	if node.State == NodePresent && !slices.Equal(old.Details, node.Details) {
		a.updateLinksToEndpoint(&node)
	}
	if old.Silent {
		a.clearHungDials(&node)
	}
	return Result{NodeID: node.ID}
}

// asideAfterSessionSwitch returns the aside state of a node whose commands pass to an older session. If
// that session belongs to another process, a stopping node becomes returning, since that process has
// not announced a stop.
func (a *applier) asideAfterSessionSwitch(old *Node) Aside {
	if old.SharesID() && old.Aside.State == Stopping {
		return Aside{State: Returning, Index: a.index()}
	}
	return old.Aside
}
