package southbound

import (
	"slices"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
	"github.com/slim-cp/slim-cp/southbound/push"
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
	if w == nil || w.brief == nil {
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
		entries = briefly(entries)
	}
	w.answer.Connections = append(w.answer.Connections, entries...)
}

func (w *waiter) addRoutes(entries []*controllerpb.RouteEntry) {
	for _, entry := range entries {
		w.entries += max(1, len(entry.GetConnections())) // each takes memory, even if it is empty
	}
	if w.brief != nil {
		entries = slices.DeleteFunc(entries, func(entry *controllerpb.RouteEntry) bool {
			entry.Connections = briefly(entry.GetConnections())
			return len(entry.GetConnections()) == 0
		})
	}
	w.answer.Routes = append(w.answer.Routes, entries...)
}

// briefly leaves out the connections to peers, and of a configuration all but whether it has a keepalive.
func briefly(entries []*controllerpb.ConnectionEntry) []*controllerpb.ConnectionEntry {
	kept := slices.DeleteFunc(entries, func(entry *controllerpb.ConnectionEntry) bool {
		return entry.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER
	})
	for _, entry := range kept {
		entry.ConfigData = push.BriefConfig(entry.GetConfigData())
	}
	return kept
}
