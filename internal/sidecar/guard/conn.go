package guard

import (
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/slim-cp/slim-cp/internal/sidecar/frames"
)

// maxFrameBytes is the size of a frame that every end of HTTP/2 takes.
const maxFrameBytes = 16 << 10

var (
	errPreface = errors.New("another protocol than HTTP/2")
	errStreams = errors.New("a second stream")
	errPadding = errors.New("a frame with padding")
	// errRefused ends a connection whose refusal has been counted.
	errRefused = errors.New("the guard has refused the connection")
)

// buffers are those of the writes that are under way, so that an idle link holds none.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// conn is a connection to the node, to which the bytes of one neighbour are written by one goroutine at a time.
//
// While it filters, a message waits until its header is whole, and the DATA frames are cut anew. All other
// frames overtake what waits. A tenant may run out of credit in the middle of a header, and its pings and
// its own grants of credit must still arrive.
type conn struct {
	net.Conn
	// line is the neighbour's side of the connection.
	line io.Closer
	// leave is called by Close.
	leave func()

	// mu is not held while a write waits for the node.
	mu      sync.Mutex
	conduct conduct
	// lost says that some bytes could not be parsed, so that no further message can be found.
	lost bool

	frames frames.Scanner
	// preface is what has yet to come of it, and stream is the id of the link's one stream.
	preface string
	stream  uint32
	// filters follows the policy, but never within a frame.
	filters, inFrame bool

	messages scanner
	// held has the bytes of the stream that have not been passed on.
	held []byte
}

func (c *conn) Write(p []byte) (int, error) {
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	out, err := c.inspect(p, buffer)
	if err == nil && len(out) > 0 {
		_, err = c.Conn.Write(out)
	}
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

func (c *conn) Close() error {
	c.leave()
	return c.Conn.Close()
}

// inspect returns what the node gets for some bytes: these themselves, or others in the buffer.
func (c *conn) inspect(p []byte, buffer *[]byte) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	mayChange, out := c.conduct.enforced || c.filters, (*buffer)[:0]
	for rest := p; len(rest) > 0 && !c.lost; {
		if !c.inFrame {
			c.filters = c.conduct.enforced || len(c.held) > 0
		}
		var piece frames.Piece
		piece, rest = c.frames.Next(rest)
		c.inFrame = !piece.Ends
		if err := c.follow(piece); err != nil {
			c.lost = true
			c.conduct.fail(err)
		} else if mayChange {
			out = c.pass(out, piece)
		}
	}
	switch *buffer = out; {
	case !mayChange:
		return p, nil
	case c.lost:
		return nil, errRefused
	}
	return out, nil
}

// follow checks a piece, and has the headers judged that it completes.
func (c *conn) follow(piece frames.Piece) error {
	switch {
	case piece.Part == frames.Preface:
		var matches bool
		if c.preface, matches = strings.CutPrefix(c.preface, string(piece.Bytes)); !matches {
			return errPreface
		}
	case piece.Part == frames.Padding:
		return errPadding
	case piece.Begins && (piece.Type == frames.Headers || piece.Type == frames.Data):
		if piece.Stream == 0 || c.stream != 0 && piece.Stream != c.stream {
			return errStreams
		}
		c.stream = piece.Stream
	case piece.Part == frames.Payload && piece.Type == frames.Data:
		return c.followMessages(piece.Bytes)
	}
	return nil
}

func (c *conn) followMessages(data []byte) error {
	if c.filters {
		c.held = append(c.held, data...)
	}
	for len(data) > 0 {
		n, hasHeader, err := c.messages.next(data)
		if err != nil {
			return err
		}
		if data = data[n:]; !hasHeader {
			continue
		}
		passes, err := c.conduct.judge(c.messages.kind, c.messages.header, c.messages.size())
		if err != nil {
			return err
		}
		// The beginning of a message is gone if the mode has changed to "enforce" since.
		if !passes && (!c.filters || !c.messages.blank(c.held[:len(c.held)-len(data)])) {
			return errRefused
		}
	}
	return nil
}

// pass appends what the node gets once a piece has been followed.
func (c *conn) pass(out []byte, piece frames.Piece) []byte {
	switch {
	case !c.filters, piece.Part == frames.Preface:
		return append(out, piece.Bytes...)
	case piece.Part == frames.Head && !piece.Begins:
		return out
	case piece.Type != frames.Data && piece.Begins:
		return piece.AppendTo(out)
	case piece.Type != frames.Data:
		return append(out, piece.Bytes...)
	}
	if judged := len(c.held) - c.messages.unjudged(); judged > 0 {
		for data := range slices.Chunk(c.held[:judged], maxFrameBytes) {
			out = append(frames.Header{Length: len(data), Type: frames.Data, Stream: c.stream}.AppendTo(out), data...)
		}
		c.held = append(c.held[:0], c.held[judged:]...)
	}
	if piece.Ends && piece.EndsStream() {
		out = frames.Header{Type: frames.Data, Flags: piece.Flags, Stream: c.stream}.AppendTo(out)
	}
	return out
}

// adopt takes another policy, and reports whether that has ended the connection.
func (c *conn) adopt(policy *Policy, newRules bool) (ended bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// A tenant that has lost its last segment is told to hang up, but need not obey.
	isShutOut := policy.enforces(c.conduct.group) && c.conduct.policy.hasSegment(c.conduct.group) && !policy.hasSegment(c.conduct.group)
	c.conduct.adopt(policy)
	if offends := newRules && c.conduct.review(); !offends && !isShutOut {
		return false
	}
	c.lost = true
	// Either side may be what the connection's goroutines wait for.
	_, _ = c.Conn.Close(), c.line.Close()
	return true
}
