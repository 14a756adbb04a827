package southbound

import (
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/network/budget"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// incomingMessage is a message from a node that is about to be decoded.
type incomingMessage struct {
	*controllerpb.ControlMessage
	stream *stream
}

var _ budget.Trimmer = incomingMessage{}

// Trim removes the entries that the leader does not need from an encoded chunk of a list, if the
// request had Call.Brief set. It runs in the stream's reader, as answerWaiter.add does.
func (m incomingMessage) Trim(encoded []byte) []byte {
	chunk, ok := brief.Open(encoded)
	if !ok {
		return encoded
	}
	m.stream.mu.Lock()
	w := m.stream.waiters[chunk.RequestID]
	m.stream.mu.Unlock()
	if w == nil || w.brief == nil || w.sidecarSendsChecksums {
		return encoded
	}
	return w.brief.Trim(chunk)
}

// firstMessage is the first message from a node, about to be decoded.
type firstMessage struct {
	*controllerpb.ControlMessage
	store *fsm.Store
}

var _ budget.Trimmer = firstMessage{}

// Trim removes from an encoded registration the connections that are not links of this cluster.
func (m firstMessage) Trim(encoded []byte) []byte {
	view := m.store.View()
	return brief.Registration(encoded, func(linkID string) bool { return isClusterLinkID(view, linkID) })
}

// addConnections adds a chunk of a connection list to the answer.
func (w *answerWaiter) addConnections(entries []*controllerpb.ConnectionEntry) {
	w.entries += len(entries)
	if w.brief != nil {
		entries = brief.Connections(entries)
	}
	w.answer.Connections = append(w.answer.Connections, entries...)
}

func (w *answerWaiter) addRoutes(entries []*controllerpb.RouteEntry) {
	for _, entry := range entries {
		w.entries += max(1, len(entry.GetConnections())) // an entry takes memory even without connections
	}
	if w.brief != nil {
		entries = brief.Routes(entries)
	}
	w.answer.Routes = append(w.answer.Routes, entries...)
}

// requestChecksums attaches a note to a route list request with Call.Brief set, so that the sidecar
// replaces most of the list by checksums (protocol H7). It reports whether it has attached one.
func (s *sidecar) requestChecksums(call Call, request *controllerpb.RouteListRequest) bool {
	if s == nil || !call.Brief || request == nil {
		return false
	}
	note.Attach(request, &slimcppb.SidecarNote{SumRoutes: &slimcppb.SumRoutes{Digest: call.Digest, PeerSeed: call.PeerSeed}})
	if proto.Size(request) > note.MaxListBytes {
		request.Reset()
		return false
	}
	return true
}

// requestShortAck attaches a note to a command, so that the sidecar shortens the acknowledgement
// (protocol H7). It reports whether it has attached one.
func (s *sidecar) requestShortAck(call Call, message *controllerpb.ControlMessage) bool {
	if s == nil || call.Encoded == nil || !call.Brief && call.RouteAcks == 0 {
		return false
	}
	note.Attach(message, &slimcppb.SidecarNote{ShortAck: call.Brief, RouteAcks: call.RouteAcks})
	return true
}

// applyChecksums copies into the answer the checksums that a sidecar has attached to the last chunk of
// a route list. If they are missing the call fails, since the shortened list would look complete. They
// are missing only if they exceed a size limit, here or in the sidecar.
func (w *answerWaiter) applyChecksums(last *controllerpb.RouteListResponse) {
	sums := note.OfListMessage(last).GetRouteSums()
	if sums == nil || !brief.Bounded(sums) {
		w.answer = Answer{Err: ErrAnswerTooLarge, MessageID: w.answer.MessageID}
		return
	}
	w.answer.Digest, w.answer.PeerSums = sums.GetDigest(), sums.GetPeers()
}
