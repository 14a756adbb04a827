package southbound

import (
	"errors"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// handleMessage handles one message of a registered node. It may block while too many of the node's
// changes wait to be proposed.
func (st *stream) handleMessage(message *controllerpb.ControlMessage) {
	switch payload := message.GetPayload().(type) {
	case *controllerpb.ControlMessage_ConfigCommand:
		if st.sidecar != nil {
			st.sidecar.heartbeats.OnAnnouncement()
		}
		st.burst.beginMessage()
		st.handleNotice(message.GetMessageId(), payload.ConfigCommand)
		st.burst.endMessage()
	case *controllerpb.ControlMessage_ConfigCommandAck,
		*controllerpb.ControlMessage_ConnectionListResponse,
		*controllerpb.ControlMessage_RouteListResponse:
		st.deliverAnswer(message)
	case *controllerpb.ControlMessage_DeregisterNodeRequest:
		st.beginDeregister(message.GetMessageId())
	default:
		if st.sidecar != nil && st.handleNote(note.OfSidecarAck(message.GetAck())) {
			return
		}
		st.service.stats.ignoredMessages.Add(1)
		st.log.Debug("ignored a message", "payload", payloadName(message))
	}
}

// handleNote handles a note from the sidecar itself, and reports whether its kind is known.
func (st *stream) handleNote(sidecarNote *slimcppb.SidecarNote) bool {
	switch {
	case sidecarNote.GetNodeGone():
		st.sidecar.goneNote.Store(sidecarNote)
		st.end(errNodeGone)
	case sidecarNote.GetBeat() != nil:
		st.sidecar.heartbeats.OnEcho(sidecarNote.GetBeat())
	case sidecarNote.GetReport() != nil:
		st.handleReport(sidecarNote.GetReport())
	case sidecarNote.GetTraffic() != nil:
		st.handleTraffic(sidecarNote.GetTraffic())
	case sidecarNote.GetRouteQueries() != nil:
		st.handleRouteQueries(sidecarNote.GetRouteQueries())
	case sidecarNote.GetStopRequest() != nil:
		st.handleStopRequest(sidecarNote.GetStopRequest())
	default:
		return false
	}
	return true
}

// handleNotice queues the changes that a node reports: announcements first, then withdrawals, then new
// connections. Until the node has answered the first command, its withdrawals are dropped, since they
// may be about a link that it lost long ago. Its announcements until then are flagged as possible
// repetitions of names that it already had (protocol N7).
func (st *stream) handleNotice(messageID string, command *controllerpb.ConfigurationCommand) {
	now, notice := st.currentState().phase, st.sidecar.sequenceNoteOf(command)
	early := now == phaseEarly && !notice.GetResumed()
	if now == phaseLeaving {
		return // ignore the announcements of a node that is leaving
	}
	for _, route := range command.GetRoutesToSet() {
		if route.LinkId == nil { // a route with a link id is not an announcement
			st.parseAndQueueName(route, func(name fsm.Name) bool { return st.pending.announce(name, early) })
		}
	}
	for _, route := range command.GetRoutesToDelete() {
		if early {
			st.service.stats.earlyWithdrawals.Add(1)
			st.burst.forceBurst()
			continue
		}
		st.parseAndQueueName(route, st.pending.withdraw)
	}
	for _, entry := range command.GetConnectionsReceived() {
		if id := entry.GetLinkId(); id != "" {
			st.handleClaim(id, messageID, now == phaseEarly)
		}
	}
	st.recordNoticeNumber(notice)
}

func (st *stream) parseAndQueueName(route *controllerpb.Route, add func(fsm.Name) bool) {
	name, err := fsm.ParseName(route.GetName())
	if err != nil {
		st.recordMalformed("name", err)
		return
	}
	st.addPending(func() bool { return add(name) })
}

// handleClaim queues a node's claim, its report that it has a connection with a link id. Both ends of a
// link send one; that of the dialling end is ignored (protocol L2).
func (st *stream) handleClaim(linkID, messageID string, early bool) {
	view := st.service.store.View()
	if _, listed := st.registration.knownLinks[linkID]; !isClusterLinkID(view, linkID) || (early && !listed) {
		return
	}
	if link, known := view.Link(linkID); known && link.DestGroup != st.registration.command.GetGroup() {
		return
	}
	if len(messageID) > 128 || !utf8.ValidString(messageID) { // An oversized or invalid message id must not enter the Raft log.
		st.recordMalformed("claim", errors.New("message id is longer than 128 bytes or not UTF-8"))
		return
	}
	st.calledSinceNewLink.Store(false)
	st.addPending(func() bool { return st.pending.addClaim(linkID, messageID) })
}

// addPending calls add until the queue of pending changes accepts the change. While the queue is full
// the stream is not read, so the node's own queue fills.
func (st *stream) addPending(add func() bool) {
	for !add() {
		st.service.stats.backpressure.Add(1)
		select {
		case <-st.pending.dequeued:
		case <-st.ctx.Done():
			return
		}
	}
}

// recordMalformed counts a malformed entry or message that is skipped. Only the first on each stream is
// logged, since a node that sends one sends many.
func (st *stream) recordMalformed(kind string, reason error) {
	st.service.stats.countMalformed(kind)
	st.malformedOnce.Do(func() {
		st.log.Warn("skipped malformed input of a node; more of this stream is only counted", "kind", kind, "reason", reason)
	})
}

// logReceiveError records a receive error as malformed input, if the node's message caused it.
func (st *stream) logReceiveError(err error) {
	switch status.Code(err) {
	case codes.ResourceExhausted, codes.Internal:
		st.recordMalformed("message", errors.New(status.Convert(err).Message()))
	}
}
