package fsm

import (
	"slices"
	"strings"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A node's second session usually comes from a reconnect or a reboot, while its first session is half
// open. But it may belong to a second process, as when a backup of a machine is restored beside the
// original. The leader probes both sessions, and records the result with MarkSessions (protocol S7). Only
// if the sessions may be two streams of one process, which would both answer, does the length of their
// overlap count (protocol S4).

// longOverlap is how long two sessions of a node must overlap to be reported. A stream that has broken
// silently is detected sooner, so a node that reconnects does not look like two.
const longOverlap = 60 * time.Second

// Overlap returns the node's command session and an older one, if they have overlapped for over 60 s and
// may be streams of one process. Behind a load balancer, the sessions of a machine and of its clone look
// like that. now is a time on the state's clock.
//
// Sessions that exclude each other are left to the leader's probes. Their overlap proves nothing, since it
// also grows while no leader can end the session of a dead stream.
func (n *Node) Overlap(now time.Time) (older, command Session, ok bool) {
	command, ok = n.CommandSession()
	if !ok || command.HalfOpen {
		return Session{}, Session{}, false
	}
	for _, older := range n.Sessions[:len(n.Sessions)-1] {
		began := laterTime(command.RegisteredAt, older.RegisteredAt)
		if now.Sub(began) > longOverlap && !older.HalfOpen && !older.Excludes(command) {
			return older, command, true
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
