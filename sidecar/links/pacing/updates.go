package pacing

import (
	"encoding/binary"
	"strings"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

const (
	// updateHeader is the frame header of a connection-level WINDOW_UPDATE.
	updateHeader = "\x00\x00\x04\x08\x00\x00\x00\x00\x00"
	// updateBytes is the length of a WINDOW_UPDATE frame.
	updateBytes = frames.HeaderBytes + frames.IncrementBytes
)

// windowUpdateFilter removes the connection-level WINDOW_UPDATE frames from what the node writes.
type windowUpdateFilter struct {
	frames frames.Scanner
	// buffered is the beginning of a frame, for as long as it may be a window update.
	buffered []byte
	// passesCurrentFrame is true if the current frame is not a window update, and part of it has been forwarded.
	passesCurrentFrame bool
	// inHeaderBlock is true while only a CONTINUATION frame may follow.
	inHeaderBlock bool
}

// filteredRead is the result of filtering one read.
type filteredRead struct {
	// bytes is the data to forward, without the window updates. credit is the sum of their increments.
	bytes  []byte
	credit int64
	// lastFrameBoundary is the last offset in bytes at which a frame can be inserted, or noBoundary.
	lastFrameBoundary int
}

const noBoundary = -1

// scan removes the connection-level window updates from the input in, and appends the remaining bytes
// to out. The two may share an array, if out begins updateBytes before in.
func (s *windowUpdateFilter) scan(out, in []byte) filteredRead {
	c := filteredRead{bytes: out, lastFrameBoundary: noBoundary}
	for len(in) > 0 {
		var piece frames.Piece
		piece, in = s.frames.Next(in)
		if s.passesCurrentFrame {
			s.forwardBytes(&c, piece, piece.Bytes)
		} else {
			s.bufferPiece(&c, piece)
		}
		if !s.passesCurrentFrame && !s.inHeaderBlock {
			c.lastFrameBoundary = len(c.bytes)
		}
	}
	return c
}

// bufferPiece buffers a piece until the frame is a complete window update, or cannot be one.
func (s *windowUpdateFilter) bufferPiece(c *filteredRead, piece frames.Piece) {
	s.buffered = append(s.buffered, piece.Bytes...)
	switch mayBeUpdate := strings.HasPrefix(updateHeader, string(s.buffered[:min(len(s.buffered), frames.HeaderBytes)])); {
	case !mayBeUpdate:
		s.forwardBytes(c, piece, s.buffered)
		s.buffered = s.buffered[:0]
	case piece.EndsFrame:
		c.credit += int64(binary.BigEndian.Uint32(s.buffered[frames.HeaderBytes:]) & frames.MaxWindow)
		s.buffered = s.buffered[:0]
	}
}

// forwardBytes appends bytes to the output c, and updates the filter's state. bytes are those of the
// piece, after any that were buffered for the same frame.
func (s *windowUpdateFilter) forwardBytes(c *filteredRead, piece frames.Piece, bytes []byte) {
	c.bytes, s.passesCurrentFrame = append(c.bytes, bytes...), !piece.EndsFrame
	if piece.BeginsFrame {
		s.inHeaderBlock = piece.NeedsContinuation()
	}
}
