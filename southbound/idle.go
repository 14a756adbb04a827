package southbound

import (
	"errors"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

const (
	// sendInterval and receiveInterval are the longest that a registered stream carries no message to
	// the node, and from the node. Many HTTP proxies end a request after a minute without data in one
	// direction, and do not count HTTP/2 pings. That would cost the node its links.
	sendInterval    = 25 * time.Second
	receiveInterval = 40 * time.Second
	// idleStep is the granularity of the idle timers: messages that are due within the same step are
	// sent together at its start. Waking the process for each stream costs more than the message.
	idleStep = time.Second
)

// activity records when a message last passed a stream in each direction. stream.mu guards it.
type activity struct {
	timer              *time.Timer // nil until the registration is answered
	sentAt, receivedAt time.Time
	// probePending is true while an empty command, sent only to get a response, is unanswered.
	probePending bool
}

// touchActivity sets last, which is activity.sentAt or activity.receivedAt, to the current time.
func (st *stream) touchActivity(last *time.Time) {
	st.mu.Lock()
	defer st.mu.Unlock()
	*last = time.Now()
}

// startIdleTimer starts keeping the stream from going idle. It is called once the registration is answered.
func (st *stream) startIdleTimer() {
	st.mu.Lock()
	defer st.mu.Unlock()
	if !st.closed {
		st.activity.timer = time.AfterFunc(st.service.alignToIdleStep(sendInterval), st.onIdleTimer)
	}
}

// onIdleTimer sends a keepalive in each direction that has been idle. Towards the node that is an empty
// Ack, which nodes ignore without logging. For the other direction it is an empty command, which they
// acknowledge. At most one such command is unanswered, and none is sent before the first command was
// answered (protocol C3).
func (st *stream) onIdleTimer() {
	st.mu.Lock()
	if st.closed {
		st.mu.Unlock()
		return
	}
	wait, untilProbe := sendInterval-time.Since(st.activity.sentAt), receiveInterval-time.Since(st.activity.receivedAt)
	probe := !st.activity.probePending && st.phase == phaseServing && untilProbe < idleStep
	st.activity.probePending = st.activity.probePending || probe
	if wait < idleStep {
		// The Ack may be dropped if the outbox is full. That does no harm: the node either does not
		// read, or is about to get the queued messages.
		st.outbox.offer(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_Ack{Ack: &controllerpb.Ack{}}})
		wait = sendInterval
	}
	if !st.activity.probePending && untilProbe >= idleStep {
		wait = min(wait, untilProbe)
	}
	st.activity.timer.Reset(st.service.alignToIdleStep(wait))
	st.mu.Unlock()
	if probe {
		st.sendIdleProbe()
	}
}

// alignToIdleStep shortens a wait, which is at least idleStep, so that it ends on a multiple of
// idleStep. The timers of many streams then fire together.
func (s *Service) alignToIdleStep(wait time.Duration) time.Duration {
	return wait - (time.Since(s.createdAt)+wait)%idleStep
}

func (st *stream) sendIdleProbe() {
	answered := func() {
		st.mu.Lock()
		defer st.mu.Unlock()
		st.activity.probePending = false
	}
	call := Call{Command: &controllerpb.ConfigurationCommand{}}
	err := st.sendRequest(call.message(), request{timeout: DefaultCallTimeout, onLate: answered, done: func(answer Answer) {
		if !errors.Is(answer.Err, ErrTimeout) {
			answered()
		}
	}})
	if err != nil {
		answered()
	}
}
