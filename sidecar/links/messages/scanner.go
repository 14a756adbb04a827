package messages

import (
	"encoding/binary"
	"errors"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// maxCommandBytes bounds a message that carries a session command, since a node can enlarge it by
	// more than half when it re-encodes it. Such a command may list participants, and a negative state
	// of each grows from five bytes to ten.
	maxCommandBytes = 2 << 20
	// maxHeaderBytes bounds the bytes of a message that are buffered until its header is complete. Most
	// of a header is its sender's token.
	maxHeaderBytes = 128 << 10
	// PrefixBytes is the length of the prefix of a gRPC message: a compression flag, and then the length.
	PrefixBytes = 5
	// maxTagBytes is the longest encoding of a protobuf tag and the varint after it.
	maxTagBytes = 2 * binary.MaxVarintLen64
)

var (
	errCompressed  = errors.New("a compressed message")
	errMalformed   = errors.New("a malformed message")
	errOrder       = errors.New("a message that does not begin with its header")
	errRepeated    = errors.New("a message with a second header or body")
	errLongHeader  = errors.New("a header of more than 128 KiB")
	errLongCommand = errors.New("a command in a message of more than 2 MiB")
)

// scanState is what a Scanner expects next.
type scanState int

const (
	atPrefix scanState = iota
	atKind
	atHeader
	inHeader
	inTail
)

// Scanner finds the header of each message in a gRPC stream, however the stream is split. It accepts
// only the field order that nodes write:
//
//	prefix  KIND{ header  other fields }  other fields
//
// It also scans the other fields, to reject a second header or body. A node would merge a second header
// into the first, and would let a second body replace the first.
type Scanner struct {
	state scanState
	// kind is the current message's kind, such as Publish, and header collects its encoded header.
	kind   Kind
	header []byte
	// These are byte offsets in the current message, from the start of its gRPC prefix: the scanner's
	// position, and the ends of the current field's value, of the body and of the message.
	offset, valueEnd, bodyEnd, messageEnd int64
	// contentEnd is the offset at which a publication's content ends. It is 0 unless the message is so
	// large that the content's fields are scanned too.
	contentEnd int64
	// partialTag collects the bytes of an incomplete gRPC prefix, or of a tag and the varint after it.
	partialTag []byte
}

// MessageHead describes a message whose header is complete.
type MessageHead struct {
	Kind Kind
	// Header is the first field of the body. It is valid until the next message begins.
	Header []byte
	// Size is the length of the whole message in bytes, without its gRPC prefix.
	Size int64
}

// Next consumes n bytes of p, which must not be empty, and reports whether they complete a message's
// header. If a node could parse a message differently than the Scanner, Next returns an error, at the
// latest for the message's last byte. It then skips the rest of that message.
func (s *Scanner) Next(p []byte) (n int, hasHeader bool, err error) {
	if s.isAtEnd() {
		*s = Scanner{header: s.header[:0], partialTag: s.partialTag}
	}
	began := s.offset
	switch {
	case s.state == atPrefix:
		err = s.consumePrefix(p)
	case s.offset < s.valueEnd:
		s.consumeValue(p)
	default:
		err = s.consumeTag(p)
	}
	if hasHeader = s.state == inHeader && s.offset == s.valueEnd; hasHeader {
		s.state = inTail
	}
	isOver := s.state != atPrefix && s.offset == s.messageEnd
	lacksPart := s.state != inTail || len(s.partialTag) > 0
	if err == nil && isOver && lacksPart {
		err = errMalformed
	}
	if err != nil {
		s.state, s.valueEnd, s.partialTag = inTail, s.messageEnd, s.partialTag[:0]
	}
	return int(s.offset - began), hasHeader && err == nil, err
}

// Head returns the kind, header and size of the current message.
func (s *Scanner) Head() MessageHead {
	return MessageHead{Kind: s.kind, Header: s.header, Size: s.size()}
}

func (s *Scanner) size() int64 { return s.messageEnd - PrefixBytes }

func (s *Scanner) isAtEnd() bool { return s.state == inTail && s.offset == s.messageEnd }

// Blank rewrites a message in place into an empty Link, which a node discards. message must begin with
// its gRPC prefix, and a Scanner must have found its header.
func Blank(message []byte) {
	_, lengthBytes := protowire.ConsumeVarint(message[PrefixBytes+1:])
	message[PrefixBytes], message[PrefixBytes+1+lengthBytes] = tagOf(Link), tagOf(fieldUnknown)
}

func tagOf(number protowire.Number) byte {
	return byte(protowire.EncodeTag(number, protowire.BytesType))
}

func (s *Scanner) consumePrefix(p []byte) error {
	n := min(PrefixBytes-len(s.partialTag), len(p))
	s.partialTag, s.offset = append(s.partialTag, p[:n]...), s.offset+int64(n)
	if len(s.partialTag) < PrefixBytes {
		return nil
	}
	s.state, s.messageEnd = atKind, PrefixBytes+int64(binary.BigEndian.Uint32(s.partialTag[1:]))
	if s.partialTag[0] != 0 {
		return errCompressed
	}
	s.partialTag = s.partialTag[:0]
	return nil
}

func (s *Scanner) consumeValue(p []byte) {
	n := min(s.valueEnd-s.offset, int64(len(p)))
	if s.offset += n; s.state == inHeader {
		s.header = append(s.header, p[:n]...)
	}
}

// consumeTag consumes the available bytes of a field's tag, and of the length or varint after it.
func (s *Scanner) consumeTag(p []byte) error {
	had := len(s.partialTag)
	s.partialTag = append(s.partialTag, p[:min(int64(len(p)), int64(maxTagBytes-had), s.messageEnd-s.offset)]...)
	number, size, valueBytes := parseTag(s.partialTag)
	if size == 0 {
		if s.offset += int64(len(s.partialTag) - had); len(s.partialTag) == maxTagBytes {
			return errMalformed
		}
		return nil
	}
	tag, start := s.partialTag[0], s.offset-int64(had)
	s.partialTag, s.offset = s.partialTag[:0], start+int64(size)
	s.valueEnd = s.offset + valueBytes
	inBody, inContent := start < s.bodyEnd, start < s.contentEnd
	switch {
	case s.valueEnd > s.messageEnd, inBody && s.valueEnd > s.bodyEnd, inContent && s.valueEnd > s.contentEnd:
		return errMalformed
	case inContent && number == fieldCommand:
		return errLongCommand
	case inContent:
		return nil
	}
	return s.beginField(number, tag, inBody)
}

// parseTag parses a field's tag and the length or varint after it. size is 0 if they are incomplete or
// malformed, or begin a protobuf group.
func parseTag(key []byte) (_ protowire.Number, size int, valueBytes int64) {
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

// beginField checks that a field, whose tag and length were just read, is allowed at this position in
// the message, and advances the state. The tags of the body and of the header must be one byte each,
// since Blank overwrites them.
func (s *Scanner) beginField(number protowire.Number, tag byte, inBody bool) error {
	isKind := !inBody && number != Metadata && number <= Acknowledgement
	isHeader := inBody && number == fieldHeader && s.kind != Acknowledgement
	switch {
	case s.state == inTail && (isKind || isHeader):
		return errRepeated
	case s.state == inTail:
		if inBody && s.kind == Publish && number == fieldContent && s.size() > maxCommandBytes {
			s.contentEnd, s.valueEnd = s.valueEnd, s.offset
		}
	case s.state == atKind && isKind && tag == tagOf(number):
		s.state, s.kind = atHeader, number
		s.bodyEnd, s.valueEnd = s.valueEnd, s.offset
		if number == Acknowledgement {
			s.state = inHeader // An acknowledgement has no header, so treat it as having an empty one.
		}
	case !isHeader || tag != tagOf(number):
		return errOrder
	case s.valueEnd > maxHeaderBytes:
		return errLongHeader
	default:
		s.state = inHeader
	}
	return nil
}
