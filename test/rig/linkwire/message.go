package linkwire

import (
	"encoding/binary"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// These are values of SLIM's SessionMessageType.
const (
	Data             = 1
	DataAck          = 2
	DiscoveryRequest = 5
	DiscoveryReply   = 6
	JoinRequest      = 7
	JoinReply        = 8
	LeaveRequest     = 9
	GroupUpdate      = 11
	GroupClose       = 13
	GroupAck         = 15
	Heartbeat        = 17
	MemberState      = 18
	RejoinRequest    = 19
)

// Message is a publication.
type Message struct {
	Kind        uint64
	From, To    *dataplanepb.Name
	Session, ID uint64
	// TTL is left out if it is 0.
	TTL uint64
	// InChannel says that the session is not one of two applications.
	InChannel bool
	// Channel and Interval are of a join request.
	Channel  *dataplanepb.Name
	Interval time.Duration
	// Bytes is the size of any other content.
	Bytes int
}

// Reply returns a message of another kind that goes the other way.
func (m Message) Reply(kind uint64) Message {
	return Message{Kind: kind, From: m.To, To: m.From, Session: m.Session, ID: m.ID}
}

// Encode returns the message with the prefix of gRPC.
func (m Message) Encode() []byte {
	content := nested(1, nested(2, make([]byte, m.Bytes)))
	if m.Kind == JoinRequest {
		content = nested(2, nested(3, nested(1, number(1, uint64(m.Interval.Milliseconds()))), name(3, m.Channel)))
	}
	sessionType := uint64(1)
	if m.InChannel {
		sessionType = 2
	}
	session := nested(2, number(1, sessionType), number(2, m.Kind), number(3, m.Session), number(4, m.ID))
	var ttl []byte
	if m.TTL > 0 {
		ttl = number(6, m.TTL)
	}
	return Prefixed(nested(3, nested(1, name(1, m.From), name(2, m.To), ttl), session, nested(3, content)))
}

// Prefixed returns any bytes as a message of gRPC.
func Prefixed(body []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(body))), body...)
}

// IsBlank reports whether a message with its prefix is a Link without a negotiation, which a node discards.
func IsBlank(message []byte) bool {
	kind, _, n := protowire.ConsumeTag(message[5:])
	if kind != 5 {
		return false
	}
	body, _ := protowire.ConsumeBytes(message[5+n:])
	first, _, _ := protowire.ConsumeTag(body)
	return first == 15
}

func nested(field protowire.Number, parts ...[]byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, field, protowire.BytesType), slices.Concat(parts...))
}

func number(field protowire.Number, value uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.VarintType), value)
}

func name(field protowire.Number, wire *dataplanepb.Name) []byte {
	if wire == nil {
		return nil
	}
	encoded, _ := proto.Marshal(wire) // The tests' names are UTF-8.
	return nested(field, encoded)
}
