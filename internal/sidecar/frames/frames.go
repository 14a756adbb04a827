package frames

import "encoding/binary"

const (
	// ClientPreface comes before the first frame of a client.
	ClientPreface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	// PrefaceBytes is its length.
	PrefaceBytes = 24
	// HeaderBytes begin each frame.
	HeaderBytes = 9
	// InitialWindow is the credit with which a connection and each stream begin.
	InitialWindow = 65535
	// MaxWindow is the largest window. It is also the mask of an increment, and of a stream's id.
	MaxWindow = 1<<31 - 1
)

// Type is the type of a frame.
type Type byte

// These are the types that the sidecar looks at.
const (
	Data         Type = 0x0
	Headers      Type = 0x1
	Reset        Type = 0x3
	Settings     Type = 0x4
	PushPromise  Type = 0x5
	WindowUpdate Type = 0x8
	Continuation Type = 0x9
)

// These are the flags that the sidecar looks at.
const (
	FlagEndStream  = 0x1
	flagEndHeaders = 0x4
	FlagPadded     = 0x8
)

// Header is what the first nine bytes of a frame say.
type Header struct {
	Length int
	Type   Type
	Flags  byte
	Stream uint32
}

// EndsStream reports whether the sender has nothing more for the frame's stream.
func (h Header) EndsStream() bool {
	return (h.Type == Data || h.Type == Headers) && h.Flags&FlagEndStream != 0
}

// OpensHeaderBlock reports whether only a CONTINUATION may follow the frame.
func (h Header) OpensHeaderBlock() bool {
	hasHeaders := h.Type == Headers || h.Type == PushPromise || h.Type == Continuation
	return hasHeaders && h.Flags&flagEndHeaders == 0
}

// AppendTo adds the header as it is on the wire.
func (h Header) AppendTo(out []byte) []byte {
	out = binary.BigEndian.AppendUint32(out, uint32(h.Length)<<8|uint32(h.Type))
	return binary.BigEndian.AppendUint32(append(out, h.Flags), h.Stream)
}

// Part says what some bytes are of.
type Part byte

// These are the parts of a connection. Padding is that of a DATA frame, with the byte that gives its length.
const (
	Preface Part = iota
	Head
	Payload
	Padding
)

// Piece is some bytes that follow each other, and are of one part.
type Piece struct {
	Part  Part
	Bytes []byte
	// Header is that of the frame. It is known from the piece on that has Begins set.
	Header
	// Begins marks the piece that completes a frame's header, and Ends the last piece of the frame.
	Begins, Ends bool
}

// Scanner follows what one end of a connection writes. Its zero value is for a server's bytes.
type Scanner struct {
	// preface counts the bytes that are left of a client's preface.
	preface int
	// head has so many bytes of the next frame's header.
	head   [HeaderBytes]byte
	filled int
	header Header
	// left counts the bytes that remain of the present frame. So many at its end are padding.
	left, padding int
}

// OfClient returns a scanner for a client's bytes.
func OfClient() Scanner { return Scanner{preface: PrefaceBytes} }

// Next returns the first piece of some bytes, which must not be empty, and the bytes behind it.
func (s *Scanner) Next(in []byte) (_ Piece, rest []byte) {
	switch {
	case s.preface > 0:
		n := min(s.preface, len(in))
		s.preface -= n
		return Piece{Part: Preface, Bytes: in[:n], Ends: s.preface == 0}, in[n:]
	case s.left == 0:
		return s.nextOfHead(in)
	}
	part, n := Payload, min(s.left-s.padding, len(in))
	switch isPadded := s.header.Type == Data && s.header.Flags&FlagPadded != 0; {
	case isPadded && s.left == s.header.Length:
		part, n, s.padding = Padding, 1, min(int(in[0]), s.left-1)
	case s.left <= s.padding:
		part, n = Padding, min(s.left, len(in))
	}
	s.left -= n
	return Piece{Part: part, Bytes: in[:n], Header: s.header, Ends: s.left == 0}, in[n:]
}

func (s *Scanner) nextOfHead(in []byte) (_ Piece, rest []byte) {
	n := copy(s.head[s.filled:], in)
	if s.filled += n; s.filled < HeaderBytes {
		return Piece{Part: Head, Bytes: in[:n]}, nil
	}
	s.header = Header{
		Length: int(binary.BigEndian.Uint32(s.head[:]) >> 8), Type: Type(s.head[3]), Flags: s.head[4],
		Stream: binary.BigEndian.Uint32(s.head[5:]) & MaxWindow,
	}
	s.filled, s.left, s.padding = 0, s.header.Length, 0
	return Piece{Part: Head, Bytes: in[:n], Header: s.header, Begins: true, Ends: s.left == 0}, in[n:]
}
