package southbound

import (
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// incoming is a message of a node that is about to be decoded.
type incoming struct {
	*controllerpb.ControlMessage
	stream *stream
}

var _ budget.Trimmer = incoming{}

// Trim shortens the answer to a brief call. It runs in the stream's reader, as waiter.add does.
func (m incoming) Trim(encoded []byte) []byte {
	chunk, ok := brief.Open(encoded)
	if !ok {
		return encoded
	}
	m.stream.mu.Lock()
	w := m.stream.waiters[chunk.RequestID]
	m.stream.mu.Unlock()
	if w == nil || w.brief == nil || w.summed {
		return encoded
	}
	return w.brief.Trim(chunk)
}

// opening is the first message of a node, about to be decoded.
type opening struct {
	*controllerpb.ControlMessage
	store *fsm.Store
}

var _ budget.Trimmer = opening{}

// Trim leaves out of a registration the connections of links that are not ours.
func (m opening) Trim(encoded []byte) []byte {
	view := m.store.View()
	return brief.Registration(encoded, func(linkID string) bool { return isOurs(view, linkID) })
}

// addConnections takes a chunk of a list.
func (w *waiter) addConnections(entries []*controllerpb.ConnectionEntry) {
	w.entries += len(entries)
	if w.brief != nil {
		entries = brief.Connections(entries)
	}
	w.answer.Connections = append(w.answer.Connections, entries...)
}

func (w *waiter) addRoutes(entries []*controllerpb.RouteEntry) {
	for _, entry := range entries {
		w.entries += max(1, len(entry.GetConnections())) // each takes memory, even if it is empty
	}
	if w.brief != nil {
		entries = brief.Routes(entries)
	}
	w.answer.Routes = append(w.answer.Routes, entries...)
}

// askForSums notes in a brief request for routes that the sidecar is to sum the list, if it can
// (protocol H7). It reports whether it has done so.
func (s *sidecar) askForSums(call Call, request *controllerpb.RouteListRequest) bool {
	if s == nil || !s.sums || !call.Brief || request == nil {
		return false
	}
	note.Attach(request, &slimcppb.SidecarNote{SumRoutes: &slimcppb.SumRoutes{Digest: call.Digest, PeerSeed: call.PeerSeed}})
	if proto.Size(request) > note.MaxListBytes {
		request.Reset()
		return false
	}
	return true
}

// askForShortAck notes beside a command that the sidecar is to shorten the acknowledgement, if it can
// (protocol H7). It reports whether it has done so.
func (s *sidecar) askForShortAck(call Call, message *controllerpb.ControlMessage) bool {
	if s == nil || !s.shortensAcks || call.Encoded == nil || !call.Brief && call.RouteAcks == 0 {
		return false
	}
	note.Attach(message, &slimcppb.SidecarNote{ShortAck: call.Brief, RouteAcks: call.RouteAcks})
	return true
}

// takeSums completes a list that a sidecar has summed. Without its sums the list would pass for a
// whole one, so the call fails then. Only a bound, here or in the sidecar, takes them away.
func (w *waiter) takeSums(last *controllerpb.RouteListResponse) {
	sums := note.OfList(last).GetRouteSums()
	if sums == nil || !brief.Bounded(sums) {
		w.answer = Answer{Err: ErrAnswerTooLarge, MessageID: w.answer.MessageID}
		return
	}
	w.answer.Digest, w.answer.PeerSums = sums.GetDigest(), sums.GetPeers()
}
