package messages

import (
	"encoding/binary"
	"errors"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

// These are the fields of SLIM's Message. All but Metadata are kinds, of which the last one counts.
const (
	Subscribe protowire.Number = 1 + iota
	Unsubscribe
	Publish
	Metadata
	Link
	Acknowledgement
)

const (
	// maxCommandBytes bounds a message with a command, which can grow by more than half on its way through a node.
	// A command may list participants, and a node writes a negative state of each in ten bytes where it has read five.
	maxCommandBytes = 2 << 20
	// maxHeaderBytes bounds what is held back of a message. Most of a header is its sender's token.
	maxHeaderBytes = 128 << 10
	// PrefixBytes come before each message of gRPC: a flag, and then the length.
	PrefixBytes = 5
	// maxKeyBytes hold a tag and a number.
	maxKeyBytes = 2 * binary.MaxVarintLen64
	// fieldHeader begins the body of each kind but an acknowledgement. A Link has no fieldUnknown.
	fieldHeader, fieldUnknown = 1, 15
	// A publication has a content, which is an application's data or a command of a session.
	fieldContent, fieldCommand = 3, 2
)

var (
	errCompressed  = errors.New("a compressed message")
	errMalformed   = errors.New("a malformed message")
	errOrder       = errors.New("a message that does not begin with its header")
	errRepeated    = errors.New("a message with a second header or body")
	errLongHeader  = errors.New("a header of more than 128 KiB")
	errLongCommand = errors.New("a command in a message of more than 2 MiB")
)

// stage is what a scanner expects next.
type stage int

const (
	atPrefix stage = iota
	atKind
	atHeader
	inHeader
	inTail
)

// Scanner finds the header of each message in a stream of gRPC, however that is cut. It takes only the
// order in which nodes write:
//
//	prefix  KIND{ header  other fields }  other fields
//
// It follows the other fields to the message's end. A node would merge a second header into the first, and
// would let a second kind replace it.
type Scanner struct {
	stage stage
	// kind and header are those of the present message.
	kind   protowire.Number
	header []byte
	// These are places in the message, counted from its prefix on. Before valueEnd no new field begins.
	at, valueEnd, bodyEnd, end int64
	// contentEnd is 0 unless the message is so large that the fields of its content are followed too.
	contentEnd int64
	// key is the beginning of a prefix, or of a tag with the number behind it.
	key []byte
}

// Head is what is known of a message once its header is whole.
type Head struct {
	Kind protowire.Number
	// Header is the first field of the body. It is valid until the next message begins.
	Header []byte
	// Size is that of the whole message, without its prefix.
	Size int64
}

// Next takes n bytes off p, which must not be empty. It reports whether they complete a header. It fails at the
// latest with the last byte of a message that a node could read differently, and then skips the rest of that message.
func (s *Scanner) Next(p []byte) (n int, hasHeader bool, err error) {
	if s.isAtEnd() {
		*s = Scanner{header: s.header[:0], key: s.key}
	}
	began := s.at
	switch {
	case s.stage == atPrefix:
		err = s.takePrefix(p)
	case s.at < s.valueEnd:
		s.takeValue(p)
	default:
		err = s.takeKey(p)
	}
	if hasHeader = s.stage == inHeader && s.at == s.valueEnd; hasHeader {
		s.stage = inTail
	}
	isOver := s.stage != atPrefix && s.at == s.end
	lacksPart := s.stage != inTail || len(s.key) > 0
	if err == nil && isOver && lacksPart {
		err = errMalformed
	}
	if err != nil {
		s.stage, s.valueEnd, s.key = inTail, s.end, s.key[:0]
	}
	return int(s.at - began), hasHeader && err == nil, err
}

// Head describes the present message.
func (s *Scanner) Head() Head { return Head{Kind: s.kind, Header: s.header, Size: s.size()} }

func (s *Scanner) size() int64 { return s.end - PrefixBytes }

func (s *Scanner) isAtEnd() bool { return s.stage == inTail && s.at == s.end }

// Blank makes an empty Link of a message in which a Scanner has found a header. The bytes begin with its prefix.
func Blank(message []byte) {
	_, lengthBytes := protowire.ConsumeVarint(message[PrefixBytes+1:])
	message[PrefixBytes], message[PrefixBytes+1+lengthBytes] = tagOf(Link), tagOf(fieldUnknown)
}

func tagOf(number protowire.Number) byte {
	return byte(protowire.EncodeTag(number, protowire.BytesType))
}

func (s *Scanner) takePrefix(p []byte) error {
	n := min(PrefixBytes-len(s.key), len(p))
	s.key, s.at = append(s.key, p[:n]...), s.at+int64(n)
	if len(s.key) < PrefixBytes {
		return nil
	}
	s.stage, s.end = atKind, PrefixBytes+int64(binary.BigEndian.Uint32(s.key[1:]))
	if s.key[0] != 0 {
		return errCompressed
	}
	s.key = s.key[:0]
	return nil
}

func (s *Scanner) takeValue(p []byte) {
	n := min(s.valueEnd-s.at, int64(len(p)))
	if s.at += n; s.stage == inHeader {
		s.header = append(s.header, p[:n]...)
	}
}

// takeKey takes what is at hand of a field's tag, and of its length or its number.
func (s *Scanner) takeKey(p []byte) error {
	had := len(s.key)
	s.key = append(s.key, p[:min(int64(len(p)), int64(maxKeyBytes-had), s.end-s.at)]...)
	number, size, valueBytes := parseKey(s.key)
	if size == 0 {
		if s.at += int64(len(s.key) - had); len(s.key) == maxKeyBytes {
			return errMalformed
		}
		return nil
	}
	tag, start := s.key[0], s.at-int64(had)
	s.key, s.at = s.key[:0], start+int64(size)
	s.valueEnd = s.at + valueBytes
	inBody, inContent := start < s.bodyEnd, start < s.contentEnd
	switch {
	case s.valueEnd > s.end, inBody && s.valueEnd > s.bodyEnd, inContent && s.valueEnd > s.contentEnd:
		return errMalformed
	case inContent && number == fieldCommand:
		return errLongCommand
	case inContent:
		return nil
	}
	return s.beginField(number, tag, inBody)
}

// parseKey returns a size of 0 for a key that is incomplete or malformed, or that of a group.
func parseKey(key []byte) (_ protowire.Number, size int, valueBytes int64) {
	number, wireType, n := protowire.ConsumeTag(key)
	if n < 0 {
		return 0, 0, 0
	}
	switch value, m := protowire.ConsumeVarint(key[n:]); {
	case wireType == protowire.Fixed32Type:
		return number, n, 4
	case wireType == protowire.Fixed64Type:
		return number, n, 8
	case wireType == protowire.VarintType && m > 0:
		return number, n + m, 0
	case wireType == protowire.BytesType && m > 0 && value <= math.MaxUint32:
		return number, n + m, int64(value)
	}
	return 0, 0, 0
}

// beginField follows a whole key. The two tags that Blank replaces must be one byte each.
func (s *Scanner) beginField(number protowire.Number, tag byte, inBody bool) error {
	isKind := !inBody && number != Metadata && number <= Acknowledgement
	isHeader := inBody && number == fieldHeader && s.kind != Acknowledgement
	switch {
	case s.stage == inTail && (isKind || isHeader):
		return errRepeated
	case s.stage == inTail:
		if inBody && s.kind == Publish && number == fieldContent && s.size() > maxCommandBytes {
			s.contentEnd, s.valueEnd = s.valueEnd, s.at
		}
	case s.stage == atKind && isKind && tag == tagOf(number):
		s.stage, s.kind = atHeader, number
		s.bodyEnd, s.valueEnd = s.valueEnd, s.at
		if number == Acknowledgement {
			s.stage = inHeader // It has none, so that is whole already.
		}
	case !isHeader || tag != tagOf(number):
		return errOrder
	case s.valueEnd > maxHeaderBytes:
		return errLongHeader
	default:
		s.stage = inHeader
	}
	return nil
}
