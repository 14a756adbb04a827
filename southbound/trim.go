package southbound

import (
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/slim-cp/slim-cp/budget"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// Field numbers of the wire schema.
const (
	routeListField   = 5 // of ControlMessage
	requestIDField   = 1 // of RouteListResponse
	entriesField     = 2 // of RouteListResponse
	connectionsField = 2 // of RouteEntry
	typeField        = 2 // of ConnectionEntry
)

// incoming is a message of a node that is about to be decoded.
type incoming struct {
	*controllerpb.ControlMessage
	stream *stream
}

var _ budget.Trimmer = incoming{}

// Trim takes out of a brief route list what would be dropped after decoding. Every node
// lists every name of the fleet, nearly all of them as its peers'. Decoding those was most of
// what a large fleet cost.
func (m incoming) Trim(encoded []byte) []byte {
	trimmed, id, entries := withoutPeerEntries(encoded)
	if entries == 0 {
		return encoded
	}
	m.stream.mu.Lock()
	defer m.stream.mu.Unlock()
	w := m.stream.waiters[id]
	if w == nil || !w.brief {
		return encoded
	}
	w.entries += entries // a list without an end still meets its bound
	return trimmed
}

// withoutPeerEntries returns a chunk of a route list without the names that only peers
// serve, the id of its request, and how many it left out: none of any other message.
func withoutPeerEntries(encoded []byte) (trimmed []byte, id string, left int) {
	var list wireField
	rest := encoded
	for !list.is(routeListField, protowire.BytesType) {
		if !list.next(&rest) {
			return nil, "", 0
		}
	}
	if len(rest) > 0 {
		return nil, "", 0 // a later field could be merged into the list, or replace it
	}
	var kept []byte
	for f := (wireField{}); f.next(&list.value); {
		switch {
		case f.is(requestIDField, protowire.BytesType):
			id = string(f.value)
		case f.is(entriesField, protowire.BytesType) && onlyPeers(f.value):
			left++
			continue
		}
		kept = append(kept, f.whole...)
	}
	trimmed = append(trimmed, encoded[:len(encoded)-len(list.whole)]...)
	trimmed = protowire.AppendTag(trimmed, routeListField, protowire.BytesType)
	return protowire.AppendBytes(trimmed, append(kept, list.value...)), id, left // the decoder reports a malformed rest
}

// onlyPeers reports whether all connections of an encoded RouteEntry lead to peers.
func onlyPeers(entry []byte) bool {
	for connection := (wireField{}); connection.next(&entry); {
		if !connection.is(connectionsField, protowire.BytesType) {
			continue
		}
		var kind uint64
		for f := (wireField{}); f.next(&connection.value); {
			if f.is(typeField, protowire.VarintType) {
				kind, _ = protowire.ConsumeVarint(f.value)
			}
		}
		if kind != uint64(controllerpb.ConnectionType_CONNECTION_TYPE_PEER) {
			return false
		}
	}
	return len(entry) == 0
}

// wireField is one encoded field of a message.
type wireField struct {
	number       protowire.Number
	kind         protowire.Type
	whole, value []byte
}

func (f *wireField) is(number protowire.Number, kind protowire.Type) bool {
	return f.number == number && f.kind == kind
}

// next takes the first field off a message. It is false at the end, or at a malformed field.
func (f *wireField) next(message *[]byte) bool {
	number, kind, tag := protowire.ConsumeTag(*message)
	if tag < 0 {
		return false
	}
	value, length := (*message)[tag:], 0
	if kind == protowire.BytesType {
		value, length = protowire.ConsumeBytes(value)
	} else {
		length = protowire.ConsumeFieldValue(number, kind, value)
	}
	if length < 0 {
		return false
	}
	*f = wireField{number, kind, (*message)[:tag+length], value}
	*message = (*message)[tag+length:]
	return true
}
