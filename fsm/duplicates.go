package fsm

import (
	"slices"
	"strings"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A second session of a node is mostly that of a reconnect or a reboot, beside one that is half open. But it may
// be that of a second process, as when a backup of a machine is restored beside the original. The leader asks
// both sessions, and records what it finds with MarkSessions (protocol S7). Where it cannot tell, and before
// DuplicateSchema, only the length of the overlap counts (protocol S4).

// duplicateAfter is how long two different sessions of a node overlap before they are
// taken for two processes. A stream that broke without a word is noticed sooner, so
// a node that reconnects does not look like two.
const duplicateAfter = 60 * time.Second

// Duplicate returns, at a time on the state's clock, two sessions that look like two
// processes which give themselves one id: they have overlapped for over 60 s, and
// their details or the hosts that they come from differ. Neither is ended for it:
// which of the two is right, nobody here can know (protocol S4).
func (n *Node) Duplicate(now time.Time) (older, newer Session, ok bool) {
	return n.overlap(now, func(older, newer Session) bool { return !older.sameProcess(newer) })
}

// Overlap is Duplicate for any two sessions. Behind a load balancer, those of a machine and its
// clone look like two streams of one process.
func (n *Node) Overlap(now time.Time) (older, newer Session, ok bool) {
	return n.overlap(now, func(Session, Session) bool { return true })
}

func (n *Node) overlap(now time.Time, counts func(older, newer Session) bool) (older, newer Session, ok bool) {
	for i, newer := range n.Sessions {
		for _, older := range n.Sessions[:i] {
			began := later(newer.RegisteredAt, older.RegisteredAt)
			if now.Sub(began) > duplicateAfter && !older.HalfOpen && !newer.HalfOpen && counts(older, newer) {
				return older, newer, true
			}
		}
	}
	return Session{}, Session{}, false
}

// SharesID reports whether the leader has heard two processes on the node's sessions.
func (n *Node) SharesID() bool {
	isDuplicate := func(s Session) bool { return s.Duplicate }
	first := slices.IndexFunc(n.Sessions, isDuplicate)
	return first >= 0 && slices.ContainsFunc(n.Sessions[first+1:], isDuplicate)
}

// Excludes reports whether two sessions that both answer must be those of two processes. A sidecar has only
// one stream at a time, whereas a node has one for each entry in controller.clients.
func (s Session) Excludes(other Session) bool { return s.Held && other.Held || !s.sameProcess(other) }

// sameProcess reports whether two sessions may be streams of one process. It has a
// port of its own for each of them.
func (s Session) sameProcess(other Session) bool {
	return slices.Equal(s.Details, other.Details) && host(s.PeerAddress) == host(other.PeerAddress)
}

func host(address string) string {
	if port := strings.LastIndexByte(address, ':'); port >= 0 {
		return address[:port]
	}
	return address
}

// markSessions takes what the leader has found by asking some sessions of a node.
func (a *applier) markSessions(command *slimcppb.MarkSessions) Result {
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
	a.nodeChanged(node.ID)
	return Result{NodeID: node.ID}
}

// CanPassCommands reports whether another process could take the commands from the node's command session.
func (n *Node) CanPassCommands() bool { return n.nextInCommand() >= 0 }

// nextInCommand returns the place of the newest session of another process, or -1. A session that has lost the
// commands does not get them back this way, or two processes that each hold some links would pass them for ever.
func (n *Node) nextInCommand() int {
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

// passCommands makes the session of another process the newest, as if that had registered again (protocol S8).
func (a *applier) passCommands(command *slimcppb.PassCommands) Result {
	old, err := a.commandSession(command.GetNodeId(), command.GetSession())
	if err != nil {
		return Result{Err: err}
	}
	at := old.nextInCommand()
	if at < 0 {
		return Result{Err: ErrStale}
	}
	next, last := old.Sessions[at], len(old.Sessions)-1
	next.Epoch, next.RegisteredAt = max(a.index(), old.Sessions[last].Epoch), a.now()
	node := *old
	node.Sessions = slices.Clone(old.Sessions)
	node.Sessions[last].Demoted = true
	node.Sessions = append(slices.Delete(node.Sessions, at, at+1), next)
	newCommandSession(&node, next)
	node.Aside = a.asideAfterDuplicate(old)
	a.setNode(&node)
	a.nodeChanged(node.ID)
	if node.State == NodePresent && !slices.Equal(old.Details, node.Details) {
		a.refreshEndpoint(&node)
	}
	if old.Silent {
		a.answersAgain(&node)
	}
	return Result{NodeID: node.ID}
}

// asideAfterDuplicate returns the mark of a node whose commands go to an older session from now on. If that is
// one of another process, then it is not the one that has said that it is about to stop.
func (a *applier) asideAfterDuplicate(old *Node) Aside {
	if old.SharesID() && old.Aside.State == Stopping {
		return Aside{State: Returning, Index: a.index()}
	}
	return old.Aside
}
