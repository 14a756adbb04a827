package southbound

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
)

// Inventory are the streams of this replica at one moment.
type Inventory struct {
	BootID string
	// Counter is that of the newest session name drawn.
	Counter uint64
	// Live are the counters of the sessions that have not ended: of open streams,
	// and of those whose final messages are under way to the log.
	Live []uint64
	// Callable are the sessions that can be called.
	Callable []Session
}

// Session is a session that can be called.
type Session struct {
	NodeID string
	Name   fsm.SessionName
	First  *First // nil: see First.Continued
	Burst  bool   // see First.Burst
}

// FirstCommand is Service.FirstCommand of the session.
func (s Session) FirstCommand() (First, bool) {
	if s.First == nil {
		return First{Continued: true, Burst: s.Burst}, false
	}
	first := *s.First
	first.Burst = s.Burst
	return first, true
}

// Inventory returns the streams of this replica, for a leader that begins to reach
// them.
func (s *Service) Inventory() Inventory {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := Inventory{BootID: s.proposer.BootID(), Counter: s.counter.Load()}
	for name := range s.names {
		i.Live = append(i.Live, name.Counter)
	}
	for session, st := range s.sessions {
		i.Callable = append(i.Callable, st.describe(session))
	}
	return i
}

// Session returns a session if it can be called.
func (s *Service) Session(name fsm.SessionName) (Session, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st, ok := s.sessions[name]
	if !ok {
		return Session{}, false
	}
	return st.describe(name), true
}

// describe describes the stream's session. Service.mu is held.
func (st *stream) describe(session fsm.SessionName) Session {
	described := Session{NodeID: st.registration.nodeID, Name: session, Burst: st.burst.happened.Load()}
	if st.firstOf == session {
		described.First = st.first
	}
	return described
}

// denies is Denies for callers that hold s.mu.
func (s *Service) denies(session fsm.SessionName) bool {
	_, live := s.names[session]
	return session.ReplicaID == s.proposer.ReplicaID() && !live && !s.lostSessions.holds(session) && !s.isDraining()
}

// Denies reports whether this replica drew the name of a session, holds no stream
// for it, and is not about to say so itself (protocol S4).
func (s *Service) Denies(session fsm.SessionName) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.denies(session)
}

// addName enters a stream that is to be registered. s.mu is held.
func (s *Service) addName(st *stream) {
	id := st.registration.nodeID
	s.names[st.name], s.ofNode[id] = st, append(s.ofNode[id], st)
}

// removeName ends the time between a stream's end and that of its proposals.
func (s *Service) removeName(st *stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.names, st.name)
	id := st.registration.nodeID
	if s.ofNode[id] = slices.DeleteFunc(s.ofNode[id], func(other *stream) bool { return other == st }); len(s.ofNode[id]) == 0 {
		delete(s.ofNode, id)
	}
}
