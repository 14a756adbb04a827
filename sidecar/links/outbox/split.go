package outbox

import (
	"errors"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

// maxControlBytes bounds the frames other than DATA that are collected, or that wait for the site.
const maxControlBytes = 64 << 10

var (
	errPadding      = errors.New("a frame has padding")
	errEarlyData    = errors.New("the connection begins with data instead of settings")
	errControlBytes = errors.New("too many bytes without messages")
	errSecondStream = errors.New("the link has a second stream")
)

// unit is what can be forwarded so that any frame may follow it.
type unit struct {
	// Header is that of the unit's first frame.
	frames.Header
	// For DATA, bytes is a part of the payload, and only the last part has the flag that ends the
	// stream. Otherwise it is a whole frame, or all frames of a header block, after a client's preface.
	bytes []byte
}

// payload returns the payload of a unit that is one frame other than DATA.
func (u unit) payload() []byte { return u.bytes[len(u.bytes)-u.Length:] }

// splitter cuts what one end of a link writes into units. So an end that stops in the middle of a frame
// does not keep pings or credit from its peer.
type splitter struct {
	scanner frames.Scanner
	// collected is the beginning of a unit other than DATA, and first the header of its first frame.
	collected []byte
	first     frames.Header
	// inFrame is true in the middle of a frame, and inHeaderBlock while a CONTINUATION must follow.
	inFrame, inHeaderBlock bool
}

// split calls handle with each unit that p completes. The unit's bytes are valid only during that call.
func (s *splitter) split(p []byte, handle func(unit) error) (err error) {
	for len(p) > 0 && err == nil {
		var piece frames.Piece
		piece, p = s.scanner.Next(p)
		s.inFrame = !piece.EndsFrame
		switch {
		case piece.Part == frames.Padding:
			return errPadding
		case piece.Part == frames.Preface:
			s.collected = append(s.collected, piece.Bytes...)
		case piece.Part == frames.Head && !piece.BeginsFrame:
		case piece.Type != frames.Data || s.inHeaderBlock:
			err = s.collect(piece, handle)
		case len(s.collected) > 0: // That is the preface, which the data would overtake.
			return errEarlyData
		default:
			err = handleData(piece, handle)
		}
	}
	return err
}

func handleData(piece frames.Piece, handle func(unit) error) error {
	u := unit{Type: frames.Data, Stream: piece.Stream}
	if piece.Part == frames.Payload {
		u.Length, u.bytes = len(piece.Bytes), piece.Bytes
	}
	if piece.EndsFrame && piece.EndsStream() {
		u.Flags = frames.FlagEndStream
	} else if u.Length == 0 {
		return nil
	}
	return handle(u)
}

func (s *splitter) collect(piece frames.Piece, handle func(unit) error) error {
	if piece.BeginsFrame {
		if !s.inHeaderBlock {
			s.first = piece.Header
		}
		s.collected = piece.AppendTo(s.collected)
	} else {
		s.collected = append(s.collected, piece.Bytes...)
	}
	if len(s.collected) > maxControlBytes {
		return errControlBytes
	}
	if !piece.EndsFrame {
		return nil
	}
	if s.inHeaderBlock = piece.NeedsContinuation(); s.inHeaderBlock {
		return nil
	}
	u := unit{s.first, s.collected}
	s.collected = s.collected[:0]
	return handle(u)
}

// appendTo appends the unit as it goes on the wire.
func (u unit) appendTo(out []byte) []byte {
	if u.Type == frames.Data {
		out = u.AppendTo(out)
	}
	return append(out, u.bytes...)
}
