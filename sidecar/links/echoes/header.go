package echoes

import (
	"hash/maphash"
	"math"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// These are values of SLIM's SessionMessageType.
const (
	data            = 1
	acknowledgement = 2
	joinRequest     = 7
	joinReply       = 8
	groupUpdate     = 11
	groupWelcome    = 12
	heartbeat       = 17
	rejoinRequest   = 19
)

// multicast is the SessionType of a channel.
const multicast = 2

// These are protobuf field numbers in SLIM's messages.
const (
	fieldHeader, fieldSession               = 1, 2    // fields of Publish
	fieldSource, fieldDestination, fieldTTL = 1, 2, 6 // fields of SLIMHeader
	fieldHashes                             = 1       // a field of Name
	fieldSessionType, fieldType             = 1, 2    // fields of SessionHeader
	fieldSessionID, fieldMessageID          = 3, 4    // fields of SessionHeader
)

// maxSequenceID is the last id of a member's numbered messages, after which it goes on with 0. A message
// to a single member (publish_to) has a random id above it.
const maxSequenceID = math.MaxUint32 / 2

// header has what the filter needs of a channel's message. The names are hashed.
type header struct {
	kind, sessionID, messageID, ttl uint32
	source, destination             uint64
}

// isNumbered reports whether the message is data for all members, or a retry of such data for one.
func (h *header) isNumbered() bool { return h.kind == data && h.messageID <= maxSequenceID }

// admitsMember reports whether the message is part of a member's joining.
func (h *header) admitsMember() bool {
	switch h.kind {
	case joinRequest, joinReply, groupUpdate, groupWelcome, rejoinRequest:
		return true
	}
	return false
}

// showsSender reports whether the message is one of those that tell on which side its sender is. Other
// commands do not, since a late one can return to its sender, and has no number to recognize it by.
func (h *header) showsSender() bool {
	return h.kind == data || h.kind == acknowledgement || h.kind == heartbeat
}

// isAfter reports whether one id of a member's sequence is later than another, as SLIM's receiver
// decides it: if it is ahead by less than half of all ids.
func isAfter(id, other uint32) bool {
	ahead := (id - other) & maxSequenceID
	return ahead != 0 && ahead <= maxSequenceID/2
}

// readHeader parses the beginning of a message, given with its gRPC prefix. ok is true only for a
// channel's message whose two headers are complete and in the order in which nodes write them.
func readHeader(start []byte, seed maphash.Seed) (h header, ok bool) {
	publication := messages.FieldsOf(bodyOfPublication(start))
	if !publication.Next() || publication.Number != fieldHeader {
		return h, false
	}
	routing := publication.Bytes()
	if !publication.Next() || publication.Number != fieldSession {
		return h, false
	}
	ok = h.readSession(publication.Bytes()) && h.readRouting(routing, seed) && !publication.Failed()
	return h, ok
}

// bodyOfPublication returns as much of a publication's body as start has, or nil for another kind of message.
func bodyOfPublication(start []byte) []byte {
	kind, wireType, tagBytes := protowire.ConsumeTag(start[messages.PrefixBytes:])
	if kind != messages.Publish || wireType != protowire.BytesType {
		return nil
	}
	rest := start[messages.PrefixBytes+tagBytes:]
	length, lengthBytes := protowire.ConsumeVarint(rest)
	if lengthBytes < 0 {
		return nil
	}
	rest = rest[lengthBytes:]
	return rest[:min(length, uint64(len(rest)))]
}

// readSession parses a SessionHeader, and reports whether it is a channel's.
func (h *header) readSession(encoded []byte) bool {
	fields := messages.FieldsOf(encoded)
	if !fields.Next() || fields.Number != fieldSessionType || fields.Varint() != multicast {
		return false
	}
	for fields.Next() {
		switch fields.Number {
		case fieldType:
			h.kind = uint32(fields.Varint())
		case fieldSessionID:
			h.sessionID = uint32(fields.Varint())
		case fieldMessageID:
			h.messageID = uint32(fields.Varint())
		}
	}
	return !fields.Failed()
}

// readRouting parses a SLIMHeader, and reports whether it has both names.
func (h *header) readRouting(encoded []byte, seed maphash.Seed) bool {
	fields := messages.FieldsOf(encoded)
	for fields.Next() {
		switch fields.Number {
		case fieldSource:
			h.source = hashName(fields.Bytes(), seed)
		case fieldDestination:
			h.destination = hashName(fields.Bytes(), seed)
		case fieldTTL:
			h.ttl = uint32(fields.Varint())
		}
	}
	return !fields.Failed() && h.source != 0 && h.destination != 0
}

// hashName hashes the part of a Name by which nodes route, which includes the instance's id. It returns
// 0 if the name lacks that part.
func hashName(encoded []byte, seed maphash.Seed) uint64 {
	name := messages.FieldsOf(encoded)
	if !name.Next() || name.Number != fieldHashes {
		return 0
	}
	return maphash.Bytes(seed, name.Bytes())
}
