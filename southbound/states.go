package southbound

// streamState is the life-cycle state of a stream. Its fields are independent: a registration may be
// answered before it is committed, and messages that were read are still proposed after the stream has
// ended.
type streamState struct {
	phase     phase
	admission admissionState
	closed    bool // No more requests can be sent to the node.
}

// wantsSession reports whether the stream should have a session, and gets another one if that is lost.
func (s streamState) wantsSession() bool { return s.phase != phaseLeaving && !s.closed }

// phase determines how the node's messages are treated. A stream may skip phases, but never goes back.
type phase uint8

const (
	phaseEarly      phase = iota // The node has yet to answer the first command (protocol N7).
	phaseServing                 // The node has answered the first command, and all its messages are handled.
	phaseLeaving                 // The stream is being ended on purpose: only answers and a deregistration are handled.
	phaseDiscarding              // All messages are discarded, and no request can be sent to the node. It follows phaseEarly only.
)

func (p *phase) advance(to phase) { *p = max(*p, to) }

// admissionState is the state of a stream's registration in the log.
type admissionState uint8

const (
	sessionUndecided   admissionState = iota // No session was committed, and the node is not served.
	sessionProvisional                       // No session was committed, and the node is served (protocol A5).
	sessionRegistered                        // The present session was committed; stream.committed is closed.
	sessionReplaced                          // A committed session was lost, and its successor is not committed yet.
)

func (a admissionState) everCommitted() bool { return a >= sessionRegistered }

// onAnswered records that the node's registration has been answered, even if it is not committed yet.
func (a *admissionState) onAnswered() { *a = max(*a, sessionProvisional) }

func (a *admissionState) onSessionReplaced() {
	if a.everCommitted() {
		*a = sessionReplaced
	}
}

// currentState returns a copy of the stream's state.
func (st *stream) currentState() streamState {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.streamState
}
