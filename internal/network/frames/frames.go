package frames

import "encoding/binary"

const (
	// ClientPreface comes before the first frame of a client.
	ClientPreface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	// PrefaceBytes is the length of ClientPreface.
	PrefaceBytes = 24
	// HeaderBytes is the length of a frame header.
	HeaderBytes = 9
	// InitialWindow is the initial flow-control window of a connection and of each stream, in bytes.
	InitialWindow = 65535
	// MaxWindow is the largest flow-control window. It is also the bit mask of a window increment, and
	// of a stream id.
	MaxWindow = 1<<31 - 1
	// MaxFrameBytes is the largest payload of a frame that every endpoint must accept.
	MaxFrameBytes = 16 << 10
	// SettingBytes is the size of one entry of a SETTINGS frame.
	SettingBytes = 6
	// IncrementBytes is the size of a WINDOW_UPDATE's payload.
	IncrementBytes = 4
	// SettingInitialWindow identifies the setting for the initial flow-control window of each stream.
	SettingInitialWindow = 0x4
)

// Type is the type of a frame.
type Type byte

// These are the frame types that the sidecar inspects.
const (
	Data         Type = 0x0
	Headers      Type = 0x1
	Reset        Type = 0x3
	Settings     Type = 0x4
	PushPromise  Type = 0x5
	WindowUpdate Type = 0x8
	Continuation Type = 0x9
)

// These are the frame flags that the sidecar inspects.
const (
	FlagEndStream  = 0x1
	flagEndHeaders = 0x4
	FlagPadded     = 0x8
)

// Header is the decoded nine-byte header of a frame.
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

// NeedsContinuation reports whether the frame leaves a header block unfinished, so that only a
// CONTINUATION may follow it.
func (h Header) NeedsContinuation() bool {
	hasHeaders := h.Type == Headers || h.Type == PushPromise || h.Type == Continuation
	return hasHeaders && h.Flags&flagEndHeaders == 0
}

// AppendTo appends the header's wire encoding to out.
func (h Header) AppendTo(out []byte) []byte {
	out = binary.BigEndian.AppendUint32(out, uint32(h.Length)<<8|uint32(h.Type))
	return binary.BigEndian.AppendUint32(append(out, h.Flags), h.Stream)
}

// AppendWindowUpdate appends a WINDOW_UPDATE frame to out. Stream 0 stands for the connection.
func AppendWindowUpdate(out []byte, stream uint32, credit int) []byte {
	out = Header{Length: IncrementBytes, Type: WindowUpdate, Stream: stream}.AppendTo(out)
	return binary.BigEndian.AppendUint32(out, uint32(credit))
}

// Part identifies which part of an HTTP/2 byte stream a Piece belongs to.
type Part byte

// These are the parts of an HTTP/2 byte stream. Head is a frame header. Padding is a DATA frame's
// padding, including its length byte.
const (
	Preface Part = iota
	Head
	Payload
	Padding
)

// Piece is a run of consecutive bytes that belong to the same Part.
type Piece struct {
	Part  Part
	Bytes []byte
	// Header is the header of the frame that the piece belongs to. It is zero until the header is
	// complete, which BeginsFrame marks.
	Header
	// BeginsFrame is true for the piece that completes a frame's header, and EndsFrame for the last
	// piece of the frame.
	BeginsFrame, EndsFrame bool
}

// Scanner splits the bytes that one end of a connection writes into pieces. The zero value scans a
// server's bytes.
type Scanner struct {
	// prefaceLeft counts the remaining bytes of a client's preface.
	prefaceLeft int
	// headerBuf collects the next frame's header; its first headerFilled bytes have arrived.
	headerBuf    [HeaderBytes]byte
	headerFilled int
	header       Header
	// frameLeft counts the remaining bytes of the current frame. padding is the number of padding bytes
	// at the frame's end.
	frameLeft, padding int
}

// NewClientScanner returns a scanner for a client's bytes.
func NewClientScanner() Scanner { return Scanner{prefaceLeft: PrefaceBytes} }

// Next returns the first piece of in, which must not be empty, and the remaining bytes.
func (s *Scanner) Next(in []byte) (_ Piece, rest []byte) {
	switch {
	case s.prefaceLeft > 0:
		n := min(s.prefaceLeft, len(in))
		s.prefaceLeft -= n
		return Piece{Part: Preface, Bytes: in[:n], EndsFrame: s.prefaceLeft == 0}, in[n:]
	case s.frameLeft == 0:
		return s.nextHeaderPiece(in)
	}
	part, n := Payload, min(s.frameLeft-s.padding, len(in))
	switch isPadded := s.header.Type == Data && s.header.Flags&FlagPadded != 0; {
	case isPadded && s.frameLeft == s.header.Length:
		part, n, s.padding = Padding, 1, min(int(in[0]), s.frameLeft-1)
	case s.frameLeft <= s.padding:
		part, n = Padding, min(s.frameLeft, len(in))
	}
	s.frameLeft -= n
	return Piece{Part: part, Bytes: in[:n], Header: s.header, EndsFrame: s.frameLeft == 0}, in[n:]
}

func (s *Scanner) nextHeaderPiece(in []byte) (_ Piece, rest []byte) {
	n := copy(s.headerBuf[s.headerFilled:], in)
	if s.headerFilled += n; s.headerFilled < HeaderBytes {
		return Piece{Part: Head, Bytes: in[:n]}, nil
	}
	s.header = Header{
		Length: int(binary.BigEndian.Uint32(s.headerBuf[:]) >> 8), Type: Type(s.headerBuf[3]), Flags: s.headerBuf[4],
		Stream: binary.BigEndian.Uint32(s.headerBuf[5:]) & MaxWindow,
	}
	s.headerFilled, s.frameLeft, s.padding = 0, s.header.Length, 0
	return Piece{Part: Head, Bytes: in[:n], Header: s.header, BeginsFrame: true, EndsFrame: s.frameLeft == 0}, in[n:]
}
