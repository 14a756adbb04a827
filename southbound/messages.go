package southbound

import (
	"errors"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// handle takes one message of a registered node. It may block while too much of
// what the node said waits to be proposed.
func (st *stream) handle(message *controllerpb.ControlMessage) {
	switch payload := message.GetPayload().(type) {
	case *controllerpb.ControlMessage_ConfigCommand:
		if st.sidecar.hasBeats() {
			st.sidecar.beats.Announced()
		}
		st.burst.begin()
		st.learn(message.GetMessageId(), payload.ConfigCommand)
		st.burst.end()
	case *controllerpb.ControlMessage_ConfigCommandAck,
		*controllerpb.ControlMessage_ConnectionListResponse,
		*controllerpb.ControlMessage_RouteListResponse:
		st.deliver(message)
	case *controllerpb.ControlMessage_DeregisterNodeRequest:
		st.beginDeregister(message.GetMessageId())
	default:
		if st.sidecar != nil && st.takeNote(note.OfSidecar(message.GetAck())) {
			return
		}
		st.service.stats.ignored.Add(1)
		st.log.Debug("ignored a message", "payload", payloadName(message))
	}
}

// takeNote takes what a sidecar says of its own, and reports whether that was understood.
func (st *stream) takeNote(said *slimcppb.SidecarNote) bool {
	switch {
	case said.GetNodeGone():
		st.sidecar.goodbye.Store(said.GetGoodbye())
		st.sidecar.nodeGone.Store(true)
		st.end(errNodeGone)
	case said.GetBeat() != nil && st.sidecar.hasBeats():
		st.sidecar.beats.Returned(said.GetBeat())
	case said.GetReport() != nil:
		st.takeReport(said.GetReport())
	case said.GetTraffic() != nil:
		st.takeTraffic(said.GetTraffic())
	case said.GetRouteQueries() != nil:
		st.takeRouteQueries(said.GetRouteQueries())
	case said.GetStopRequest() != nil:
		st.takeStopRequest(said.GetStopRequest())
	default:
		return false
	}
	return true
}

// learn takes what a node says of itself: names first, then withdrawals, then
// connections that arrived. Until the node has answered our first message a
// withdrawal may be about a link that it lost long ago and does not count, and
// an announcement may be the repetition of all its names (protocol N7).
func (st *stream) learn(messageID string, command *controllerpb.ConfigurationCommand) {
	now, notice := st.current().phase, st.sidecar.noticeOf(command)
	early := now == phaseEarly && !notice.GetResumed()
	if now == phaseLeaving {
		return // a node that is leaving announces nothing any more
	}
	for _, route := range command.GetRoutesToSet() {
		if route.LinkId == nil { // with one it is not an announcement
			st.learnName(route, func(name fsm.Name) bool { return st.pending.announce(name, early) })
		}
	}
	for _, route := range command.GetRoutesToDelete() {
		if early {
			st.service.stats.earlyWithdrawals.Add(1)
			st.burst.dropped()
			continue
		}
		st.learnName(route, st.pending.withdraw)
	}
	for _, entry := range command.GetConnectionsReceived() {
		if id := entry.GetLinkId(); id != "" {
			st.learnClaim(id, messageID, now == phaseEarly)
		}
	}
	st.noticeHeard(notice)
}

func (st *stream) learnName(route *controllerpb.Route, add func(fsm.Name) bool) {
	name, err := fsm.ParseName(route.GetName())
	if err != nil {
		st.malformed("name", err)
		return
	}
	st.put(func() bool { return add(name) })
}

// learnClaim takes a notice that a connection with a link id stands. Both ends
// send it; that of the source says nothing (protocol L2).
func (st *stream) learnClaim(linkID, messageID string, early bool) {
	view := st.service.store.View()
	if _, listed := st.registration.listed[linkID]; !isOurs(view, linkID) || (early && !listed) {
		return
	}
	if link, known := view.Link(linkID); known && link.DestGroup != st.registration.command.GetGroup() {
		return
	}
	if len(messageID) > 128 || !utf8.ValidString(messageID) { // Such an id has no place in the log.
		st.malformed("claim", errors.New("message id is longer than 128 bytes or not UTF-8"))
		return
	}
	st.called.Store(false)
	st.put(func() bool { return st.pending.addClaim(linkID, messageID) })
}

// put adds to what waits to be proposed. While there is no room the stream is
// not read: the node's own queue then fills.
func (st *stream) put(add func() bool) {
	for !add() {
		st.service.stats.backpressure.Add(1)
		select {
		case <-st.pending.room:
		case <-st.ctx.Done():
			return
		}
	}
}

// malformed skips and counts a bad entry. Only the first one of a stream is
// logged: a node that sends one sends many.
func (st *stream) malformed(kind string, reason error) {
	st.service.stats.countMalformed(kind)
	st.malformedOnce.Do(func() {
		st.log.Warn("skipped malformed input of a node; more of this stream is only counted", "kind", kind, "reason", reason)
	})
}

// receiveFailed says in the log if a node's message broke its stream.
func (st *stream) receiveFailed(err error) {
	switch status.Code(err) {
	case codes.ResourceExhausted, codes.Internal:
		st.malformed("message", errors.New(status.Convert(err).Message()))
	}
}
