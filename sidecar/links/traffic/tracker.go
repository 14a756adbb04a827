package traffic

import (
	"encoding/binary"
	"slices"

	"github.com/slim-cp/slim-cp/internal/network/frames"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// direction is the direction of traffic, as seen by the sidecar's node.
type direction int

const (
	received direction = iota
	sent
)

func (d direction) reverse() direction { return sent - d }

// maxStreams bounds the streams of a connection that are tracked at one time. A link has one.
const maxStreams = 8

// lowCreditEighths is, by direction, how many eighths of its flow-control window a sender must have
// used up to count as low on credit.
//
// The values lie above normal use. A node that keeps up returns credit when a third of its window is
// used, and package pacing may delay that by another quarter of the hub's window. Data that the hub
// sends is also in flight on the network for a while.
var lowCreditEighths = [...]int64{received: 5, sent: 7}

// totals counts the complete gRPC messages that have passed, and the bytes of messages.
type totals struct{ messages, bytes uint64 }

func (t *totals) add(more totals) {
	t.messages += more.messages
	t.bytes += more.bytes
}

// connTracker tracks the messages and flow control in both directions of one HTTP/2 connection. The
// neighbour is the client.
type connTracker struct {
	directions [2]directionState
	streams    []*stream
	// lastStreamID is the highest stream id that the client has opened.
	lastStreamID uint32
	// ownServices has the node's own names while transit traffic is counted, and is nil otherwise.
	ownServices Services
}

// directionState is the state of one direction of a connection.
type directionState struct {
	frames frames.Scanner
	totals totals
	// initialStreamWindow is the initial flow-control window of each stream in bytes, as the receiver has set it.
	initialStreamWindow int64
	// partialField collects the bytes of an incomplete setting or window increment.
	partialField []byte
}

// stream is the state of one HTTP/2 stream, which is one gRPC call.
type stream struct {
	id     uint32
	halves [2]halfStream
}

// halfStream is one direction of a stream.
type halfStream struct {
	// outstandingBytes counts the sent bytes for which the receiver has not returned credit.
	outstandingBytes int64
	boundaries       messages.Boundaries
	// messageStart is the beginning of the current or the last message.
	messageStart []byte
	// transitBytes counts the bytes of messages between other groups, for Transit.Bytes.
	transitBytes uint64
}

func newConnTracker() *connTracker {
	return &connTracker{directions: [2]directionState{
		received: {frames: frames.NewClientScanner(), initialStreamWindow: frames.InitialWindow},
		sent:     {initialStreamWindow: frames.InitialWindow},
	}}
}

// observe scans the next bytes of one direction.
func (e *connTracker) observe(dir direction, p []byte) {
	for len(p) > 0 {
		var piece frames.Piece
		piece, p = e.directions[dir].frames.Next(p)
		switch {
		case piece.BeginsFrame:
			e.beginFrame(dir, piece.Header)
		case piece.Part == frames.Payload:
			e.observePayload(dir, piece)
		}
		endsCall := piece.Type == frames.Reset || dir == sent && piece.EndsStream()
		if piece.EndsFrame && endsCall {
			e.streams = slices.DeleteFunc(e.streams, func(s *stream) bool { return s.id == piece.Stream })
		}
	}
}

func (e *connTracker) beginFrame(dir direction, header frames.Header) {
	e.directions[dir].partialField = e.directions[dir].partialField[:0]
	opens := dir == received && header.Type == frames.Headers && header.Stream > e.lastStreamID
	if opens && len(e.streams) < maxStreams {
		e.streams, e.lastStreamID = append(e.streams, &stream{id: header.Stream}), header.Stream
	}
	if s := e.stream(header.Stream); s != nil && header.Type == frames.Data {
		s.halves[dir].outstandingBytes += int64(header.Length)
	}
}

func (e *connTracker) observePayload(dir direction, piece frames.Piece) {
	own, s := &e.directions[dir], e.stream(piece.Stream)
	switch {
	case piece.Type == frames.Data && s != nil:
		own.totals.add(s.halves[dir].countMessages(piece.Bytes, e.ownServices))
	case piece.Type == frames.WindowUpdate && s != nil:
		own.splitFields(piece.Bytes, frames.IncrementBytes, func(increment []byte) {
			s.halves[dir.reverse()].outstandingBytes -= int64(binary.BigEndian.Uint32(increment) & frames.MaxWindow)
		})
	case piece.Type == frames.Settings:
		own.splitFields(piece.Bytes, frames.SettingBytes, func(setting []byte) {
			if binary.BigEndian.Uint16(setting) == frames.SettingInitialWindow {
				e.directions[dir.reverse()].initialStreamWindow = int64(binary.BigEndian.Uint32(setting[2:]))
			}
		})
	}
}

// stream returns the tracked stream with this id, or nil.
func (e *connTracker) stream(id uint32) *stream {
	for _, s := range e.streams {
		if s.id == id {
			return s
		}
	}
	return nil
}

// isLowOnCredit reports whether the sender in a direction has little flow-control credit left, because its
// receiver has not consumed its data.
func (e *connTracker) isLowOnCredit(dir direction) bool {
	return slices.ContainsFunc(e.streams, func(s *stream) bool {
		return s.halves[dir].outstandingBytes*8 >= e.directions[dir].initialStreamWindow*lowCreditEighths[dir]
	})
}

// splitFields splits a frame's payload into fields of one size, and calls handle for each. A field may
// span several reads.
func (s *directionState) splitFields(p []byte, size int, handle func(field []byte)) {
	for len(p) > 0 {
		n := min(size-len(s.partialField), len(p))
		if s.partialField, p = append(s.partialField, p[:n]...), p[n:]; len(s.partialField) == size {
			handle(s.partialField)
			s.partialField = s.partialField[:0]
		}
	}
}

// countMessages scans the next bytes of a stream, and returns the messages and bytes that they add.
func (h *halfStream) countMessages(p []byte, own Services) (passed totals) {
	for len(p) > 0 {
		var part messages.Part
		if part, p = h.boundaries.Next(p); part.Begins {
			h.messageStart = h.messageStart[:0]
		}
		h.messageStart = append(h.messageStart, part.Body[:min(len(part.Body), headBytes-len(h.messageStart))]...)
		if isTransit(h.messageStart, own) {
			h.transitBytes += uint64(len(part.Body))
		}
		if passed.bytes += uint64(len(part.Body)); part.Ends {
			passed.messages++
		}
	}
	return passed
}
