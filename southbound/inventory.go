package southbound

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
)

// Inventory is a snapshot of the sessions on this replica.
type Inventory struct {
	BootID string
	// Counter is the number of the newest session that this replica has created.
	Counter uint64
	// Live has the numbers of the sessions that have not ended: those with an open stream, and those
	// whose final messages are still being proposed.
	Live []uint64
	// Callable are the sessions to whose nodes the leader can send requests.
	Callable []Session
}

// Session describes a session to which calls can be sent.
type Session struct {
	NodeID string
	Name   fsm.SessionName
	First  *First // the first command; nil if the node has answered it in an earlier session
	Burst  bool   // true if the node may have dropped announcements; see First.Burst
}

// FirstCommand returns the session's first command, as Service.FirstCommand does.
func (s Session) FirstCommand() (First, bool) {
	if s.First == nil {
		return First{Continued: true, Burst: s.Burst}, false
	}
	first := *s.First
	first.Burst = s.Burst
	return first, true
}

// Inventory returns the sessions on this replica, for a leader that connects to it.
func (s *Service) Inventory() Inventory {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := Inventory{BootID: s.proposer.BootID(), Counter: s.sessionCounter.Load()}
	for name := range s.streamsBySession {
		i.Live = append(i.Live, name.Counter)
	}
	for session, st := range s.callableSessions {
		i.Callable = append(i.Callable, st.describeSession(session))
	}
	return i
}

// Session returns the session with this name. It returns false if no request can be sent to it.
func (s *Service) Session(name fsm.SessionName) (Session, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st, ok := s.callableSessions[name]
	if !ok {
		return Session{}, false
	}
	return st.describeSession(name), true
}

// describeSession returns the stream's Session. Service.mu is held.
func (st *stream) describeSession(session fsm.SessionName) Session {
	described := Session{NodeID: st.registration.nodeID, Name: session, Burst: st.burst.needsRouteListCheck.Load()}
	if st.firstCommandSession == session {
		described.First = st.firstCommand
	}
	return described
}

// deniesLocked reports whether a session of this replica has ended, as Denies does. The caller holds s.mu.
func (s *Service) deniesLocked(session fsm.SessionName) bool {
	_, live := s.streamsBySession[session]
	return session.ReplicaID == s.proposer.ReplicaID() && !live && !s.lostSessions.isPending(session) && !s.isDraining()
}

// Denies reports whether a session of this replica has ended, and this replica will not propose that
// itself: the session has no stream, and no SessionLost is pending (protocol S2). It is false while the
// replica drains.
func (s *Service) Denies(session fsm.SessionName) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.deniesLocked(session)
}

// indexStream indexes a stream that is about to be registered, by its session name and its node id. s.mu is held.
func (s *Service) indexStream(st *stream) {
	id := st.registration.nodeID
	s.streamsBySession[st.currentSession], s.streamsByNode[id] = st, append(s.streamsByNode[id], st)
}

// unindexStream undoes indexStream, once the stream has ended and its final proposals are done.
func (s *Service) unindexStream(st *stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.streamsBySession, st.currentSession)
	id := st.registration.nodeID
	if s.streamsByNode[id] = slices.DeleteFunc(s.streamsByNode[id], func(other *stream) bool { return other == st }); len(s.streamsByNode[id]) == 0 {
		delete(s.streamsByNode, id)
	}
}
