// Package note carries what a sidecar and a replica tell each other on a node's stream (protocol H1).
//
// A note is an Ack, since nodes, proxies and older replicas pass over these.
package note

import (
	"google.golang.org/protobuf/encoding/protojson"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// Header marks the stream of a sidecar. Its value is New or Continued.
	Header = "slim-cp-sidecar"
	// New says that no cluster has served the node since it connected to the sidecar.
	New = "new"
	// Continued says that the node still has what it was told on an earlier stream of the sidecar.
	Continued = "continued"

	// maxBytes bounds a note before it is decoded.
	maxBytes = 64 << 10
)

// Message returns the message that carries a note.
func Message(note *slimcppb.SidecarNote) *controllerpb.ControlMessage {
	ack := &controllerpb.Ack{OriginalMessageId: Header, Success: true, Messages: []string{protojson.MarshalOptions{}.Format(note)}}
	return &controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_Ack{Ack: ack}}
}

// Read returns the note that a message carries, or nil.
func Read(message *controllerpb.ControlMessage) *slimcppb.SidecarNote {
	ack := message.GetAck()
	if ack.GetOriginalMessageId() != Header || len(ack.GetMessages()) != 1 || len(ack.GetMessages()[0]) > maxBytes {
		return nil
	}
	note := &slimcppb.SidecarNote{}
	if (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(ack.GetMessages()[0]), note) != nil {
		return nil
	}
	return note
}
