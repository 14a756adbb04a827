package southbound

import (
	"time"

	"google.golang.org/protobuf/proto"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/southbound/redact"
)

const (
	// maxLateCalls bounds the timed-out calls of one stream whose late answer is still recognized.
	maxLateCalls = 16
	// nameCheckTime is the longest expected time from a node's route list until the leader has
	// committed its corrections to the node's names.
	nameCheckTime = 5 * time.Second
)

// answerKind is the type of payload that answers a request.
type answerKind int

const (
	noAnswer answerKind = iota
	commandAck
	connectionList
	routeList
)

// request has the options and callbacks for the answer to a message. done is as in Service.Call; onLate
// and onSilent are Call.Late and Call.Silent. onLate, onSilent and brief may be nil.
type request struct {
	timeout  time.Duration
	done     func(Answer)
	onLate   func()
	onSilent func()
	brief    *brief.Reader
	// sidecarSendsChecksums is true if the sidecar shortens the route list, and sends its checksums.
	sidecarSendsChecksums bool
	// mayGetShortAck is true if the sidecar may replace the routes in the acknowledgement by a note.
	mayGetShortAck bool
}

// answerWaiter assembles the answer to one request. stream.mu guards it.
//
// Its timers capture only the request's id. The runtime may keep a stopped timer until its deadline, so
// a timer that referred to this struct would keep the command and the answer in memory until then.
type answerWaiter struct {
	request
	kind    answerKind
	timer   *time.Timer
	answer  Answer
	entries int // list entries so far, including those that were left out
	bytes   int
	// silenceTimer runs from when the request is written to the stream. silentSteps counts its steps
	// since the node's last response to the request.
	silenceTimer *time.Timer
	silentSteps  int
}

// sendRequest queues a message for the node, and registers a waiter for its answer. It never blocks.
func (st *stream) sendRequest(message *controllerpb.ControlMessage, request request) error {
	id := message.GetMessageId()
	w := &answerWaiter{request: request, kind: kindOfAnswerTo(message), answer: Answer{MessageID: id}}
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.closed {
		return ErrStreamEnded
	}
	if !st.outbox.tryOffer(message, func() { st.startSilenceTimer(id, w) }) {
		return ErrQueueFull
	}
	st.waiters[id] = w
	if w.kind == routeList {
		st.pendingRouteLists++
	}
	w.timer = time.AfterFunc(request.timeout, func() { st.expireCall(id) })
	st.service.stats.calls.Add(1)
	return nil
}

// expireCall ends a call that was not answered in time.
func (st *stream) expireCall(id string) {
	st.mu.Lock()
	w, waiting := st.waiters[id]
	if !waiting {
		st.mu.Unlock()
		return
	}
	st.removeWaiter(id, w)
	if w.onLate != nil {
		if len(st.lateCallOrder) == maxLateCalls {
			delete(st.lateCallbacks, st.lateCallOrder[0])
			st.lateCallOrder = st.lateCallOrder[1:]
		}
		st.lateCallbacks[id] = w.onLate
		st.lateCallOrder = append(st.lateCallOrder, id)
	}
	st.mu.Unlock()
	st.service.stats.callsTimedOut.Add(1)
	w.done(Answer{Err: ErrTimeout, MessageID: id})
}

// deliverAnswer passes an answer, or a chunk of one, to its waiter.
func (st *stream) deliverAnswer(message *controllerpb.ControlMessage) {
	kind, id := answerOf(message)
	st.mu.Lock()
	defer st.mu.Unlock()
	if id != "" && id == st.firstMessageID {
		st.phase.advance(phaseServing)
	}
	w, waiting := st.waiters[id]
	if !waiting || w.kind != kind {
		st.deliverLate(id)
		return
	}
	if w.add(message) {
		st.completeCall(id, w)
	}
}

// deliverLate calls the Late callback of a call that was answered after its timeout. st.mu is held.
func (st *stream) deliverLate(id string) {
	late, ok := st.lateCallbacks[id]
	if !ok {
		st.service.stats.unmatchedAnswers.Add(1)
		return
	}
	// The id can stay in lateCallOrder, which only serves to evict the oldest callback.
	delete(st.lateCallbacks, id)
	go late()
}

// completeCall ends a call with the answer that its waiter has assembled. st.mu is held.
func (st *stream) completeCall(id string, w *answerWaiter) {
	st.removeWaiter(id, w)
	w.timer.Stop()
	go w.done(w.answer)
}

// removeWaiter removes a call that has ended. st.mu is held.
func (st *stream) removeWaiter(id string, w *answerWaiter) {
	delete(st.waiters, id)
	if w.silenceTimer != nil {
		w.silenceTimer.Stop()
	}
	if w.kind == routeList {
		st.pendingRouteLists--
		st.routeListEndedAt = time.Now()
	}
}

// isNameCheckInProgress reports whether the node's names are being compared with its route list, or were so
// recently that the result may not be in the log yet (protocol N8).
func (st *stream) isNameCheckInProgress() bool { return st.sentRouteListWithin(nameCheckTime) }

// sentRouteListWithin reports whether a request for the node's route list is pending, or has ended less
// than period ago.
func (st *stream) sentRouteListWithin(period time.Duration) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.pendingRouteLists > 0 || !st.routeListEndedAt.IsZero() && time.Since(st.routeListEndedAt) < period
}

// failCalls ends all calls of a stream that has ended, and refuses new ones.
func (st *stream) failCalls() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.closed = true
	if st.activity.timer != nil {
		st.activity.timer.Stop()
	}
	for id, w := range st.waiters {
		w.answer = Answer{Err: ErrStreamEnded, MessageID: id}
		st.completeCall(id, w)
	}
	st.lateCallbacks, st.lateCallOrder = nil, nil
}

// redactErrors removes credentials from the error texts in an acknowledgement, which go on into the
// state, events, logs and traces.
func redactErrors(ack *controllerpb.ConfigurationCommandAck) {
	for _, connection := range ack.GetConnectionsStatus() {
		connection.ErrorMsg = redact.Text(connection.GetErrorMsg())
	}
	for _, route := range ack.GetRoutesStatus() {
		route.ErrorMsg = redact.Text(route.GetErrorMsg())
	}
}

// add adds one message to the answer, and reports whether the answer is complete.
func (w *answerWaiter) add(message *controllerpb.ControlMessage) bool {
	done := true
	w.silentSteps = 0
	switch payload := message.GetPayload().(type) {
	case *controllerpb.ControlMessage_ConfigCommandAck:
		w.answer.Ack = payload.ConfigCommandAck
		redactErrors(w.answer.Ack)
	case *controllerpb.ControlMessage_ConnectionListResponse:
		w.addConnections(payload.ConnectionListResponse.GetEntries())
		done = payload.ConnectionListResponse.GetDone()
		w.answer.Recall = note.OfListMessage(payload.ConnectionListResponse).GetRecall()
	case *controllerpb.ControlMessage_RouteListResponse:
		w.addRoutes(payload.RouteListResponse.GetEntries())
		done = payload.RouteListResponse.GetDone()
	}
	w.bytes += proto.Size(message)
	entries := w.entries
	if w.brief != nil {
		entries += w.brief.Entries // count trimmed entries too, so that an endless list still hits the limit
		if done {
			w.answer.AllRoutesDone, w.answer.Digest, w.answer.PeerSums = w.brief.AllRoutesDone, w.brief.Digest(), w.brief.PeerSums()
		}
	}
	if w.bytes > maxAnswerBytes || entries > maxAnswerEntries {
		w.answer = Answer{Err: ErrAnswerTooLarge, MessageID: w.answer.MessageID}
		return true
	}
	if w.mayGetShortAck && note.Of(w.answer.Ack).GetShortAck() {
		w.answer.AllRoutesDone = true
	}
	if done && w.sidecarSendsChecksums {
		w.applyChecksums(message.GetRouteListResponse())
	}
	return done
}

func kindOfAnswerTo(request *controllerpb.ControlMessage) answerKind {
	switch request.GetPayload().(type) {
	case *controllerpb.ControlMessage_ConnectionListRequest:
		return connectionList
	case *controllerpb.ControlMessage_RouteListRequest:
		return routeList
	}
	return commandAck
}

// answerOf returns the kind of an answer and the id of its request, or noAnswer for any other message.
func answerOf(message *controllerpb.ControlMessage) (answerKind, string) {
	switch payload := message.GetPayload().(type) {
	case *controllerpb.ControlMessage_ConfigCommandAck:
		return commandAck, payload.ConfigCommandAck.GetOriginalMessageId()
	case *controllerpb.ControlMessage_ConnectionListResponse:
		return connectionList, payload.ConnectionListResponse.GetOriginalMessageId()
	case *controllerpb.ControlMessage_RouteListResponse:
		return routeList, payload.RouteListResponse.GetOriginalMessageId()
	}
	return noAnswer, ""
}
