package hubs

import (
	"cmp"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file tells two processes with one id from a node that has reconnected or rebooted (protocol S7).
//
// Both leave a node with two sessions, and the address tells nothing. But the old session of a reconnect never
// answers again. So the leader asks each older session, and after an answer the command session. If that answers
// too, two processes run. Only answers count, so nothing ever waits for a half-open session to time out.

const (
	// AskTimeout bounds the wait for an answer on a session.
	AskTimeout = 10 * time.Second
	// sessionPause is the least time between two comparisons of the same sessions.
	sessionPause = time.Second
	// halfOpenAfter is how long a session may fail to answer before it is marked. That outlasts an election.
	halfOpenAfter = 15 * time.Second
)

// overlap has the comparisons of a node's older sessions with its command session. Watcher.mu guards it.
type overlap map[sessionPair]*comparison

type sessionPair struct{ older, command fsm.SessionName }

// comparison is what a leader has asked of a pair of sessions.
type comparison struct {
	underWay bool
	askedAt  time.Time
	// answeredAt is when both have last answered, or when the leader first saw the pair.
	answeredAt time.Time
}

// askSessions compares a node's sessions, and has the node checked again for as long as it has several.
func (w *Watcher) askSessions(view *fsm.View, nodeID string) {
	node, ok := view.Node(nodeID)
	if !ok || len(node.Sessions) < 2 {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.overlaps, nodeID)
		return
	}
	if view.ActiveSchema() >= fsm.DuplicateSchema {
		command, _ := node.CommandSession()
		for older, c := range w.beginComparisons(node, command) {
			w.compare(nodeID, node.Sessions[older], command, c)
		}
	}
	w.CheckAfter(nodeID, sessionPause)
}

// beginComparisons returns those that are due, by the place of the older session. It forgets the pairs that are gone.
func (w *Watcher) beginComparisons(node *fsm.Node, command fsm.Session) map[int]*comparison {
	w.mu.Lock()
	defer w.mu.Unlock()
	present, due := overlap{}, map[int]*comparison{}
	for at, older := range node.Sessions[:len(node.Sessions)-1] {
		if !older.Excludes(command) {
			continue
		}
		pair := sessionPair{older.Name, command.Name}
		c := cmp.Or(w.overlaps[node.ID][pair], &comparison{answeredAt: time.Now()})
		if present[pair] = c; !c.underWay && time.Since(c.askedAt) >= sessionPause {
			c.underWay, c.askedAt, due[at] = true, time.Now(), c
		}
	}
	w.overlaps[node.ID] = present
	return due
}

// compare asks the older session first. So a fleet that moves to other replicas gets no question on its new sessions.
func (w *Watcher) compare(nodeID string, older, command fsm.Session, c *comparison) {
	ask := func(session fsm.Session, then func()) {
		w.Ask(nodeID, session, func(answered bool) {
			if answered {
				then()
			} else if w.endComparison(c, false) >= halfOpenAfter && !session.HalfOpen {
				w.markSessions(nodeID, false, session)
			}
		})
	}
	ask(older, func() {
		ask(command, func() {
			w.endComparison(c, true)
			w.markDuplicates(nodeID, older, command)
		})
	})
}

// endComparison returns for how long the pair has not answered.
func (w *Watcher) endComparison(c *comparison, answered bool) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.underWay = false; answered {
		c.answeredAt = time.Now()
	}
	return time.Since(c.answeredAt)
}

func (w *Watcher) markDuplicates(nodeID string, older, command fsm.Session) {
	if !older.Duplicate || !command.Duplicate {
		w.Logger.Warn("two processes use one node id", "node", nodeID, "from", older.PeerAddress, "and", command.PeerAddress)
		w.markSessions(nodeID, true, older, command)
	}
}

func (w *Watcher) markSessions(nodeID string, duplicate bool, sessions ...fsm.Session) {
	mark := &slimcppb.MarkSessions{NodeId: nodeID, Duplicate: duplicate}
	for _, session := range sessions {
		mark.Sessions = append(mark.Sessions, session.Name.Proto())
	}
	w.Propose(nodeID, &slimcppb.Command{Schema: fsm.DuplicateSchema, Payload: &slimcppb.Command_MarkSessions{MarkSessions: mark}})
}
