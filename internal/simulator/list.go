package simulator

import (
	"slices"

	"github.com/google/uuid"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// listChunk is the largest number of entries in one list message.
const listChunk = 100

// sendInChunks calls send with at most listChunk entries at a time, and sets done in the last call. It
// calls send at least once.
func sendInChunks[T any](entries []T, send func(chunk []T, done bool)) {
	if len(entries) == 0 {
		send(nil, true)
	}
	sent := 0
	for chunk := range slices.Chunk(entries, listChunk) {
		sent += len(chunk)
		send(chunk, sent == len(entries))
	}
}

func (c *controller) listConnections(s *controlStream, request string) {
	var entries []*controllerpb.ConnectionEntry
	for _, connection := range c.datapath.Connections() {
		entries = append(entries, connection.toProto())
	}
	sendInChunks(entries, func(chunk []*controllerpb.ConnectionEntry, done bool) {
		s.send(&controllerpb.ControlMessage{
			MessageId: uuid.NewString(),
			Payload: &controllerpb.ControlMessage_ConnectionListResponse{ConnectionListResponse: &controllerpb.ConnectionListResponse{
				OriginalMessageId: request, Entries: chunk, Done: done,
			}},
		})
	})
}

// Protobuf field numbers, for encoding a route list by hand.
const (
	entriesField     = 2 // of RouteListResponse
	nameField        = 1 // of RouteEntry
	connectionsField = 2
)

// listRoutes answers a route list request. It assembles the entries from already encoded names and
// connections, because a simulated fleet lists each of them thousands of times, and its process needs
// the CPU time to put load on a control plane.
func (c *controller) listRoutes(s *controlStream, request string) {
	connections := map[uint64][]byte{}
	var entry []byte
	size := 0
	sendInChunks(c.datapath.Table(), func(chunk []TableEntry, done bool) {
		entries := make([]byte, 0, size+size/8)
		for _, name := range chunk {
			entry = appendField(entry[:0], nameField, c.node.datapath.network.names.encode(name.Name))
			for _, connection := range name.Connections {
				if connections[connection.ID] == nil {
					connections[connection.ID] = marshalProto(connection.toProto())
				}
				entry = appendField(entry, connectionsField, connections[connection.ID])
			}
			entries = appendField(entries, entriesField, entry)
		}
		size = len(entries)
		list := &controllerpb.RouteListResponse{OriginalMessageId: request, Done: done}
		list.ProtoReflect().SetUnknown(entries) // the entries are already encoded, and protobuf sends unknown fields as they are
		s.send(&controllerpb.ControlMessage{
			MessageId: uuid.NewString(),
			Payload:   &controllerpb.ControlMessage_RouteListResponse{RouteListResponse: list},
		})
	})
}

func appendField(message []byte, number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(message, number, protowire.BytesType), value)
}

func marshalProto(message proto.Message) []byte {
	encoded, _ := proto.Marshal(message) // text that is not UTF-8 is left for the receiver to refuse
	return encoded
}
