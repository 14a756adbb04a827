package routewait

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// These are values of SLIM's SessionMessageType.
const (
	discoveryRequest = 5
	discoveryReply   = 6
	joinRequest      = 7
	joinReply        = 8
	groupClose       = 13
	groupAck         = 15
	memberState      = 18
)

// multicast is the SessionType of a channel.
const multicast = 2

// These are protobuf field numbers in SLIM's messages.
const (
	fieldHeader, fieldSession, fieldContent   = 1, 2, 3 // fields of Publish
	fieldSource, fieldDestination             = 1, 2    // fields of SLIMHeader
	fieldType, fieldSessionID, fieldMessageID = 2, 3, 4 // fields of SessionHeader
	fieldSessionType                          = 1       // a field of SessionHeader
	fieldCommand                              = 2       // a field of Content
	fieldJoin                                 = 3       // a field of CommandPayload
	fieldTimers, fieldControl                 = 1, 3    // fields of JoinRequestPayload
	fieldIntervalMs                           = 1       // a field of TimerSettings
)

// defaultRetryInterval is the time between the retries of a moderator whose session has no timer settings.
const defaultRetryInterval = time.Second

// handshake is a parsed message that begins or restores a session, answers one that does, or closes a channel.
type handshake struct {
	kind                 uint64
	sessionID, messageID uint64
	source, destination  fsm.Name

	// channel and retryInterval are set only for a join request. channel is the name for the channel's
	// control messages, the last name that a joining member announces.
	channel       fsm.Name
	retryInterval time.Duration
}

// isNotHandshake reports whether a message, given with its gRPC prefix, certainly sets up no session:
// it is application data, an acknowledgement or retransmission of such data, or belongs to no session.
// All these have a lower type number than a discovery request.
func isNotHandshake(message []byte) bool {
	return varintField(fieldAt(message[messages.PrefixBytes:], messages.Publish, fieldSession), fieldType) < discoveryRequest
}

// readHandshake parses a published message, given with its gRPC prefix. ok is true only for a message
// that sets up a session or closes a channel. The join request of a point-to-point session is excluded.
func readHandshake(message []byte) (h handshake, ok bool) {
	publication := fieldAt(message[messages.PrefixBytes:], messages.Publish)
	session := fieldAt(publication, fieldSession)
	switch h.kind = varintField(session, fieldType); h.kind {
	case discoveryRequest, discoveryReply, joinReply, groupAck, memberState:
	case groupClose:
		if varintField(session, fieldSessionType) != multicast {
			return h, false
		}
	case joinRequest:
		join := fieldAt(publication, fieldContent, fieldCommand, fieldJoin)
		if h.channel, ok = nameAt(join, fieldControl); !ok {
			return h, false
		}
		ms := uint32(varintField(fieldAt(join, fieldTimers), fieldIntervalMs))
		h.retryInterval = cmp.Or(time.Duration(ms)*time.Millisecond, defaultRetryInterval)
	default:
		return h, false
	}
	h.sessionID, h.messageID = varintField(session, fieldSessionID), varintField(session, fieldMessageID)
	if h.source, ok = nameAt(publication, fieldHeader, fieldSource); ok {
		h.destination, ok = nameAt(publication, fieldHeader, fieldDestination)
	}
	return h, ok
}

// fieldAt returns the embedded message at a path of field numbers, or nil.
func fieldAt(encoded []byte, path ...protowire.Number) []byte {
	for _, field := range path {
		encoded = bytesField(encoded, field)
	}
	return encoded
}

func bytesField(encoded []byte, field protowire.Number) []byte {
	for f := messages.FieldsOf(encoded); f.Next(); {
		if f.Number != field {
			continue
		}
		if inner := f.Bytes(); !f.Failed() {
			return inner
		}
	}
	return nil
}

func varintField(encoded []byte, field protowire.Number) uint64 {
	for f := messages.FieldsOf(encoded); f.Next(); {
		if f.Number != field {
			continue
		}
		if number := f.Varint(); !f.Failed() {
			return number
		}
	}
	return 0
}

func nameAt(encoded []byte, path ...protowire.Number) (fsm.Name, bool) {
	wire := &dataplanepb.Name{}
	if proto.Unmarshal(fieldAt(encoded, path...), wire) != nil {
		return fsm.Name{}, false
	}
	name, err := fsm.ParseName(wire)
	return name, err == nil
}
