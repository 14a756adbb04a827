// Package note carries what a sidecar and a replica tell each other on a node's stream (protocol H1).
//
// A note is a field that nodes do not know. So a proxy, an older replica or a node passes over it.
package note

import (
	"bytes"
	"crypto/rand"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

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
	// SumsHeader marks the stream of a sidecar that sums route lists (protocol H7).
	SumsHeader = "slim-cp-sidecar-sums"
	// SumsVersion is its value. It stands for the hashes, and for what is left out of a list.
	SumsVersion = "1"
	// LedgerHeader marks the stream of a sidecar that keeps a ledger (protocol H10, H11).
	LedgerHeader = "slim-cp-sidecar-ledger"
	// LedgerVersion is its value. It stands for the hashes of its sums.
	LedgerVersion = "1"
	// BeatsHeader marks the stream of a sidecar that reads greetings and returns beats (protocol H8).
	BeatsHeader = "slim-cp-sidecar-beats"
	// BeatsVersion is its value.
	BeatsVersion = "1"
	// AcksHeader marks the stream of a sidecar that shortens acknowledgements (protocol H7).
	AcksHeader = "slim-cp-sidecar-acks"
	// AcksVersion is its value.
	AcksVersion = "1"

	// RouteKept is the error with which a sidecar answers a deletion that it has not passed on (protocol H15).
	RouteKept = "the sidecar keeps the route, since its name has just called"

	// MaxPings bounds the messages of one ping.
	MaxPings = 100

	// MaxReplicaBytes bounds a replica's message to a sidecar. A neighbour takes about 100 bytes of a list.
	MaxReplicaBytes = 16 << 20

	// MaxListBytes bounds a note about a route list. The most sums of one list take 620 KB.
	MaxListBytes = 1 << 20

	// MaxQueryBytes bounds the route queries of one note.
	MaxQueryBytes = 32 << 10

	field = 46360
	// maxBytes bounds a note before it is decoded.
	maxBytes = 64 << 10
	// pingMark begins the instance id of every ping.
	pingMark = "slimping"
)

// Attach puts a note into a message, and returns that message.
func Attach[M proto.Message](carrier M, note *slimcppb.SidecarNote) M {
	encoded, _ := proto.Marshal(note) // Only a text that is not UTF-8 fails, and then the note is empty.
	carrier.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, field, protowire.BytesType), encoded))
	return carrier
}

// Of returns the note in a message, or nil.
func Of(carrier proto.Message) *slimcppb.SidecarNote { return decode(carrier, maxBytes) }

// OfReplica is Of for a replica's Ack, which may carry a list of neighbours.
func OfReplica(ack *controllerpb.Ack) *slimcppb.SidecarNote { return decode(ack, MaxReplicaBytes) }

// OfSidecar is Of for a sidecar's Ack, which may carry a report of traffic.
func OfSidecar(ack *controllerpb.Ack) *slimcppb.SidecarNote {
	return decode(ack, maxBytes+MaxTrafficBytes)
}

// OfList is Of for a request for the route list, and for the last chunk of its answer.
func OfList(carrier proto.Message) *slimcppb.SidecarNote { return decode(carrier, MaxListBytes) }

func decode(carrier proto.Message, limit int) *slimcppb.SidecarNote {
	unknown := carrier.ProtoReflect().GetUnknown()
	number, kind, size := protowire.ConsumeTag(unknown)
	if number != field || kind != protowire.BytesType || len(unknown) > limit {
		return nil
	}
	note := &slimcppb.SidecarNote{}
	if encoded, _ := protowire.ConsumeBytes(unknown[size:]); proto.Unmarshal(encoded, note) != nil {
		return nil
	}
	return note
}

// Message returns an Ack that carries a note and says nothing else.
func Message(note *slimcppb.SidecarNote) *controllerpb.ControlMessage {
	return &controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_Ack{Ack: Attach(&controllerpb.Ack{Success: true}, note)}}
}

// NewPingID returns an instance id for the application of a ping.
func NewPingID() (id [16]byte) {
	_, _ = rand.Read(id[copy(id[:], pingMark):]) // It never fails.
	return id
}

// IsPingID reports whether NewPingID has made an instance id.
func IsPingID(id [16]byte) bool { return bytes.HasPrefix(id[:], []byte(pingMark)) }
