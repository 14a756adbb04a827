package southbound

import (
	"errors"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

const (
	// sendInterval and receiveInterval bound the time in which nothing goes over a
	// stream that was answered, to the node and from it. A proxy that looks at HTTP
	// requests does not count the pings of HTTP/2, and many end a request, and with
	// it the node's links, after a minute without data in one direction.
	sendInterval    = 25 * time.Second
	receiveInterval = 40 * time.Second
	// idleStep aligns the timers: messages that are due within the same step are sent together
	// at its start. Waking the process for each stream costs more than the message.
	idleStep = time.Second
)

// activity knows when something last went over a stream. stream.mu guards it.
type activity struct {
	timer          *time.Timer // nil until the node was answered, and behind the end
	sent, received time.Time
	// asked: the node owes an answer to a command that only makes it speak.
	asked bool
}

// noteMessage keeps the time of the last message in activity.sent or activity.received.
func (st *stream) noteMessage(last *time.Time) {
	st.mu.Lock()
	defer st.mu.Unlock()
	*last = time.Now()
}

// beginIdle watches a stream from the registration's answer on.
func (st *stream) beginIdle() {
	st.mu.Lock()
	defer st.mu.Unlock()
	if !st.closed {
		st.activity.timer = time.AfterFunc(st.service.untilStep(sendInterval), st.endIdle)
	}
}

// endIdle sends something if nothing went over the stream for a while: to the node
// an empty Ack, which nodes ignore without a line in their log, and for the other direction an empty
// command, which they acknowledge. One of these is unanswered at most, and none is
// sent before the first command was answered (protocol C3).
func (st *stream) endIdle() {
	st.mu.Lock()
	if st.closed {
		st.mu.Unlock()
		return
	}
	wait, untilAsk := sendInterval-time.Since(st.activity.sent), receiveInterval-time.Since(st.activity.received)
	ask := !st.activity.asked && st.phase == phaseServing && untilAsk < idleStep
	st.activity.asked = st.activity.asked || ask
	if wait < idleStep {
		// If the queue is full the node does not read, or is about to be sent more.
		st.outbox.offer(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_Ack{Ack: &controllerpb.Ack{}}})
		wait = sendInterval
	}
	if !st.activity.asked && untilAsk >= idleStep {
		wait = min(wait, untilAsk)
	}
	st.activity.timer.Reset(st.service.untilStep(wait))
	st.mu.Unlock()
	if ask {
		st.askToSpeak()
	}
}

// untilStep shortens a wait of at least idleStep so that it ends at the start of a step.
func (s *Service) untilStep(wait time.Duration) time.Duration {
	return wait - (time.Since(s.created)+wait)%idleStep
}

func (st *stream) askToSpeak() {
	answered := func() {
		st.mu.Lock()
		defer st.mu.Unlock()
		st.activity.asked = false
	}
	call := Call{Command: &controllerpb.ConfigurationCommand{}}
	err := st.request(call.message(), request{timeout: DefaultCallTimeout, late: answered, done: func(answer Answer) {
		if !errors.Is(answer.Err, ErrTimeout) {
			answered()
		}
	}})
	if err != nil {
		answered()
	}
}
