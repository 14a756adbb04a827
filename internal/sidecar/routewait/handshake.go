package routewait

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sidecar/messages"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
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

// These are fields of SLIM's messages.
const (
	fieldHeader, fieldSession, fieldContent   = 1, 2, 3 // Publish
	fieldSource, fieldDestination             = 1, 2    // SLIMHeader
	fieldType, fieldSessionID, fieldMessageID = 2, 3, 4 // SessionHeader
	fieldSessionType                          = 1       // SessionHeader
	fieldCommand                              = 2       // Content
	fieldJoin                                 = 3       // CommandPayload
	fieldTimers, fieldControl                 = 1, 3    // JoinRequestPayload
	fieldIntervalMs                           = 1       // TimerSettings
)

// defaultInterval is the time between the retries of a moderator whose session has no timer settings.
const defaultInterval = time.Second

// handshake is a message that begins or restores a session, answers one that does, or closes a channel.
type handshake struct {
	kind                 uint64
	sessionID, messageID uint64
	source, destination  fsm.Name

	// These are of a join request. The channel's name is that for control, which each member announces last.
	channel  fsm.Name
	interval time.Duration
}

// isData reports whether a message with its prefix is an application's, its acknowledgement or its retransmission, or
// is of no session at all. Those types come before all that set a session up.
func isData(message []byte) bool {
	return numberIn(fieldAt(message[messages.PrefixBytes:], messages.Publish, fieldSession), fieldType) < discoveryRequest
}

// readHandshake takes a publication with its prefix. It is false for any other message, and for the join request
// and the end of a session between two applications.
func readHandshake(message []byte) (h handshake, ok bool) {
	publication := fieldAt(message[messages.PrefixBytes:], messages.Publish)
	session := fieldAt(publication, fieldSession)
	switch h.kind = numberIn(session, fieldType); h.kind {
	case discoveryRequest, discoveryReply, joinReply, groupAck, memberState:
	case groupClose:
		if numberIn(session, fieldSessionType) != multicast {
			return h, false
		}
	case joinRequest:
		join := fieldAt(publication, fieldContent, fieldCommand, fieldJoin)
		if h.channel, ok = nameAt(join, fieldControl); !ok {
			return h, false
		}
		ms := uint32(numberIn(fieldAt(join, fieldTimers), fieldIntervalMs))
		h.interval = cmp.Or(time.Duration(ms)*time.Millisecond, defaultInterval)
	default:
		return h, false
	}
	h.sessionID, h.messageID = numberIn(session, fieldSessionID), numberIn(session, fieldMessageID)
	if h.source, ok = nameAt(publication, fieldHeader, fieldSource); ok {
		h.destination, ok = nameAt(publication, fieldHeader, fieldDestination)
	}
	return h, ok
}

// fieldAt returns the message at the end of a path of fields, or nil.
func fieldAt(encoded []byte, path ...protowire.Number) []byte {
	for _, field := range path {
		encoded = bytesIn(encoded, field)
	}
	return encoded
}

func bytesIn(encoded []byte, field protowire.Number) []byte {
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

func numberIn(encoded []byte, field protowire.Number) uint64 {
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
