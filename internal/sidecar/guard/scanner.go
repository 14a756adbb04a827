package guard

import (
	"encoding/binary"
	"errors"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// maxHeaderBytes bounds what is held back of a message. Most of a header is its sender's token.
	maxHeaderBytes = 128 << 10
	// prefixBytes come before each message of gRPC: a flag, and then the length.
	prefixBytes = 5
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

// scanner finds the header of each message in a stream of gRPC, however that is cut. It takes only the
// order in which nodes write:
//
//	prefix  KIND{ header  other fields }  other fields
//
// It follows the other fields to the message's end. A node would merge a second header into the first, and
// would let a second kind replace it.
type scanner struct {
	stage stage
	// kind and header are those of the present message.
	kind   protowire.Number
	header []byte
	// These are places in the message, counted from its prefix on. Before valueEnd no new field begins.
	at, bodyStart, valueEnd, bodyEnd, end int64
	// contentEnd is 0 unless the message is so large that the fields of its content are followed too.
	contentEnd int64
	// key is the beginning of a prefix, or of a tag with the number behind it.
	key []byte
}

// next takes some bytes off p, which must not be empty. It reports whether they complete a header. It fails
// before it has taken the last byte of a message that a node could read differently.
func (s *scanner) next(p []byte) (n int, hasHeader bool, err error) {
	if s.stage == inTail && s.at == s.end {
		*s = scanner{header: s.header[:0], key: s.key}
	}
	switch {
	case s.stage == atPrefix:
		n, err = s.takePrefix(p)
	case s.at < s.valueEnd:
		n = s.takeValue(p)
	default:
		n, err = s.takeKey(p)
	}
	if err != nil {
		return 0, false, err
	}
	if hasHeader = s.stage == inHeader && s.at == s.valueEnd; hasHeader {
		s.stage = inTail
	}
	if s.stage != atPrefix && s.at == s.end && (s.stage != inTail || len(s.key) > 0) {
		return 0, false, errMalformed
	}
	return n, hasHeader, nil
}

// size is that of the present message, without its prefix.
func (s *scanner) size() int64 { return s.end - prefixBytes }

// unjudged counts the bytes that were taken of a message whose header is not whole.
func (s *scanner) unjudged() int {
	if s.stage == inTail {
		return 0
	}
	return int(s.at)
}

// blank makes an empty Link of the message whose header has just been completed, and with which some
// bytes end. It reports false if the message has begun before them.
func (s *scanner) blank(taken []byte) bool {
	if int64(len(taken)) < s.at {
		return false
	}
	message := taken[int64(len(taken))-s.at:]
	message[prefixBytes], message[s.bodyStart] = tagOf(link), tagOf(fieldUnknown)
	s.kind = link // The node no longer reads a content, so neither does the scanner.
	return true
}

func tagOf(number protowire.Number) byte {
	return byte(protowire.EncodeTag(number, protowire.BytesType))
}

func (s *scanner) takePrefix(p []byte) (int, error) {
	n := min(prefixBytes-len(s.key), len(p))
	s.key, s.at = append(s.key, p[:n]...), s.at+int64(n)
	if s.key[0] != 0 {
		return 0, errCompressed
	}
	if len(s.key) == prefixBytes {
		s.stage, s.end = atKind, prefixBytes+int64(binary.BigEndian.Uint32(s.key[1:]))
		s.key = s.key[:0]
	}
	return n, nil
}

func (s *scanner) takeValue(p []byte) int {
	n := min(s.valueEnd-s.at, int64(len(p)))
	if s.at += n; s.stage == inHeader {
		s.header = append(s.header, p[:n]...)
	}
	return int(n)
}

// takeKey takes what is at hand of a field's tag, and of its length or its number.
func (s *scanner) takeKey(p []byte) (int, error) {
	had := len(s.key)
	s.key = append(s.key, p[:min(int64(len(p)), int64(maxKeyBytes-had), s.end-s.at)]...)
	number, size, valueBytes := parseKey(s.key)
	if size == 0 {
		if s.at += int64(len(s.key) - had); len(s.key) == maxKeyBytes {
			return 0, errMalformed
		}
		return len(s.key) - had, nil
	}
	tag, start := s.key[0], s.at-int64(had)
	s.key, s.at = s.key[:0], start+int64(size)
	s.valueEnd = s.at + valueBytes
	inBody, inContent := start < s.bodyEnd, start < s.contentEnd
	switch {
	case s.valueEnd > s.end, inBody && s.valueEnd > s.bodyEnd, inContent && s.valueEnd > s.contentEnd:
		return 0, errMalformed
	case inContent && number == fieldCommand:
		return 0, errLongCommand
	case inContent:
		return size - had, nil
	}
	return size - had, s.beginField(number, tag, inBody)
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

// beginField follows a whole key. The two tags that blank replaces must be one byte each.
func (s *scanner) beginField(number protowire.Number, tag byte, inBody bool) error {
	isKind := !inBody && number != metadata && number <= acknowledgement
	isHeader := inBody && number == fieldHeader && s.kind != acknowledgement
	switch {
	case s.stage == inTail && (isKind || isHeader):
		return errRepeated
	case s.stage == inTail:
		if inBody && s.kind == publish && number == fieldContent && s.size() > maxCommandBytes {
			s.contentEnd, s.valueEnd = s.valueEnd, s.at
		}
	case s.stage == atKind && isKind && tag == tagOf(number):
		s.stage, s.kind = atHeader, number
		s.bodyStart, s.bodyEnd, s.valueEnd = s.at, s.valueEnd, s.at
		if number == acknowledgement {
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
