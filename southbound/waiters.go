package southbound

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/redact"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

const (
	// maxLate bounds the calls of one stream that timed out and may be answered
	// yet.
	maxLate = 16
	// auditTime bounds the time from a route list to the commit of what an audit
	// made of it.
	auditTime = 5 * time.Second
)

// answerKind tells the payloads that answer a request apart.
type answerKind int

const (
	noAnswer answerKind = iota
	commandAck
	connectionList
	routeList
)

// request says what is to become of the answer to a message. done, late and silent
// are as in Call; late, silent and brief may be nil.
type request struct {
	timeout time.Duration
	done    func(Answer)
	late    func()
	silent  func()
	brief   *brief.Reader
	// summed says that the sidecar shortens the list, and sends the sums.
	summed bool
	// shortAck says that the sidecar may answer for all routes of the command with a note.
	shortAck bool
}

// waiter gathers the answer to one request. stream.mu guards it.
//
// Its timers know only the request's id. The runtime can keep a stopped timer until that is due, and a timer that
// referred to the waiter would keep the command and the answer in memory for as long.
type waiter struct {
	request
	kind    answerKind
	timer   *time.Timer
	answer  Answer
	entries int // of a list, also those that were left out
	bytes   int
	// silence runs from when the message is handed to the stream; quiet counts its
	// steps since the node said something about the request.
	silence *time.Timer
	quiet   int
}

// request sends a message and registers who waits for its answer. It never blocks.
func (st *stream) request(message *controllerpb.ControlMessage, request request) error {
	id := message.GetMessageId()
	w := &waiter{request: request, kind: kindOfAnswerTo(message), answer: Answer{MessageID: id}}
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.closed {
		return ErrStreamEnded
	}
	if !st.outbox.offerNoted(message, func() { st.handedOver(id, w) }) {
		return ErrQueueFull
	}
	st.waiters[id] = w
	if w.kind == routeList {
		st.routeLists++
	}
	w.timer = time.AfterFunc(request.timeout, func() { st.expire(id) })
	st.service.stats.calls.Add(1)
	return nil
}

// expire ends a call that was not answered in time.
func (st *stream) expire(id string) {
	st.mu.Lock()
	w, waiting := st.waiters[id]
	if !waiting {
		st.mu.Unlock()
		return
	}
	st.forget(id, w)
	if w.late != nil {
		if len(st.lateIDs) == maxLate {
			delete(st.late, st.lateIDs[0])
			st.lateIDs = st.lateIDs[1:]
		}
		st.late[id] = w.late
		st.lateIDs = append(st.lateIDs, id)
	}
	st.mu.Unlock()
	st.service.stats.callsTimedOut.Add(1)
	w.done(Answer{Err: ErrTimeout, MessageID: id})
}

// deliver hands an answer, or a chunk of one, to who waits for it.
func (st *stream) deliver(message *controllerpb.ControlMessage) {
	kind, id := answerOf(message)
	st.mu.Lock()
	defer st.mu.Unlock()
	if id != "" && id == st.firstID {
		st.phase.advance(phaseServing)
	}
	w, waiting := st.waiters[id]
	if !waiting || w.kind != kind {
		st.deliverLate(id)
		return
	}
	if w.add(message) {
		st.complete(id, w)
	}
}

// deliverLate tells that a call was answered after its time. st.mu is held.
func (st *stream) deliverLate(id string) {
	late, ok := st.late[id]
	if !ok {
		st.service.stats.unmatchedAnswers.Add(1)
		return
	}
	// lateIDs keeps the id until it is the oldest: that only bounds the map.
	delete(st.late, id)
	go late()
}

// complete ends a call with what its waiter gathered. st.mu is held.
func (st *stream) complete(id string, w *waiter) {
	st.forget(id, w)
	w.timer.Stop()
	go w.done(w.answer)
}

// forget removes a call that has ended. st.mu is held.
func (st *stream) forget(id string, w *waiter) {
	delete(st.waiters, id)
	if w.silence != nil {
		w.silence.Stop()
	}
	if w.kind == routeList {
		st.routeLists--
		st.routesListed = time.Now()
	}
}

// audited reports whether the node's names are being compared with its list, or
// were a moment ago: the outcome may be under way to the log (protocol N8).
func (st *stream) audited() bool { return st.listedWithin(auditTime) }

// listedWithin reports whether a route list is under way, or has ended less than that time ago.
func (st *stream) listedWithin(period time.Duration) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.routeLists > 0 || !st.routesListed.IsZero() && time.Since(st.routesListed) < period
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
		st.complete(id, w)
	}
	st.late, st.lateIDs = nil, nil
}

// redactErrors takes credentials out of a node's refusals, which go on into the state, events, logs
// and traces.
func redactErrors(ack *controllerpb.ConfigurationCommandAck) {
	for _, connection := range ack.GetConnectionsStatus() {
		connection.ErrorMsg = redact.Text(connection.GetErrorMsg())
	}
	for _, route := range ack.GetRoutesStatus() {
		route.ErrorMsg = redact.Text(route.GetErrorMsg())
	}
}

// add takes one message and reports whether the answer is complete.
func (w *waiter) add(message *controllerpb.ControlMessage) bool {
	done := true
	w.quiet = 0
	switch payload := message.GetPayload().(type) {
	case *controllerpb.ControlMessage_ConfigCommandAck:
		w.answer.Ack = payload.ConfigCommandAck
		redactErrors(w.answer.Ack)
	case *controllerpb.ControlMessage_ConnectionListResponse:
		w.addConnections(payload.ConnectionListResponse.GetEntries())
		done = payload.ConnectionListResponse.GetDone()
		w.answer.Recall = note.OfList(payload.ConnectionListResponse).GetRecall()
	case *controllerpb.ControlMessage_RouteListResponse:
		w.addRoutes(payload.RouteListResponse.GetEntries())
		done = payload.RouteListResponse.GetDone()
	}
	w.bytes += proto.Size(message)
	entries := w.entries
	if w.brief != nil {
		entries += w.brief.Entries // a list without an end still meets its bound
		if done {
			w.answer.AllRoutesDone, w.answer.Digest, w.answer.PeerSums = w.brief.AllRoutesDone, w.brief.Digest(), w.brief.PeerSums()
		}
	}
	if w.bytes > maxAnswerBytes || entries > maxAnswerEntries {
		w.answer = Answer{Err: ErrAnswerTooLarge, MessageID: w.answer.MessageID}
		return true
	}
	if w.shortAck && note.Of(w.answer.Ack).GetShortAck() {
		w.answer.AllRoutesDone = true
	}
	if done && w.summed {
		w.takeSums(message.GetRouteListResponse())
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

// answerOf returns what a message answers; noAnswer if it answers nothing.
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
