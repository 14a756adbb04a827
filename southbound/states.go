package southbound

// streamState is where a stream stands. Its parts do not follow from each other: a node may be
// answered before its session is committed, and what it said still counts after the stream's end.
type streamState struct {
	phase     phase
	admission admission
	closed    bool // The stream takes no more calls.
}

// goesOn reports whether the stream is to have a session, and gets another one if that is lost.
func (s streamState) goesOn() bool { return s.phase != phaseLeaving && !s.closed }

// phase says how to take what the node says. A stream may skip phases, but never goes back.
type phase uint8

const (
	phaseEarly      phase = iota // The node has yet to answer the first command (protocol N7).
	phaseServing                 // The node has answered it, and all that it says counts.
	phaseLeaving                 // The stream is being ended on purpose: only answers and a goodbye count.
	phaseDiscarding              // Nothing counts, and nobody can call the node. It follows phaseEarly only.
)

func (p *phase) advance(to phase) { *p = max(*p, to) }

// admission says what the log has made of a stream's registration.
type admission uint8

const (
	sessionUndecided   admission = iota // No session was committed, and the node is not served.
	sessionProvisional                  // No session was committed, and the node is served (protocol A5).
	sessionRegistered                   // The present session was committed; stream.committed is closed.
	sessionReplaced                     // A committed session was lost, and its successor is not committed yet.
)

func (a admission) everCommitted() bool { return a >= sessionRegistered }

// answer notes that the node is served, and rename that the stream has another session.
func (a *admission) answer() { *a = max(*a, sessionProvisional) }

func (a *admission) rename() {
	if a.everCommitted() {
		*a = sessionReplaced
	}
}

// current returns a copy of the stream's state.
func (st *stream) current() streamState {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.streamState
}
