package messages

import (
	"encoding/binary"
	"errors"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

var (
	errPreface = errors.New("another protocol than HTTP/2")
	errStreams = errors.New("a second stream")
	errPadding = errors.New("a frame with padding")

	// ErrAlreadyForwarded means that a message cannot be rewritten for its receiver to discard, since
	// part of it was forwarded before the Reader began to filter.
	ErrAlreadyForwarded = errors.New("a part of the message has been passed on")
)

// Verdict is what a Reader does with a message once its header is complete.
type Verdict int

const (
	// Passed forwards the message's bytes as they arrive.
	Passed Verdict = iota
	// Blanked rewrites the message so that its receiver discards it.
	Blanked
	// Buffered collects the whole message, and then passes it to Hooks.Withhold. The caller must bound
	// the message's size.
	Buffered
	// Previewed collects a publication only up to the end of its session's header, and then passes it to
	// Hooks.Blanks. The message may have any size.
	Previewed
)

// previewBytes is how many bytes after its header a Previewed message is collected. The session's
// header follows there, and has at most 18.
const previewBytes = 32

// Hooks are the callbacks of a Reader. After a hook has failed, the Reader must not be used again.
type Hooks struct {
	// SkipsParsing is an optional fast path for a message that has arrived in one piece; it gets the message
	// with its gRPC prefix. If it returns true, the message passes unparsed, which saves most of the
	// cost of a small one. Set it only for a Reader that always filters.
	SkipsParsing func(message []byte) bool
	// Decide returns the verdict on each message that is parsed, once its header is complete.
	Decide func(MessageHead) (Verdict, error)
	// OnUnreadable is called for bytes that a genuine SLIM node would not have written. If it returns
	// nil, those bytes are forwarded.
	OnUnreadable func(cause error) error
	// Withhold is called with each completely buffered message, including its gRPC prefix, and may
	// rewrite it with Blank. If it returns true, the message is not forwarded: Withhold has kept a
	// copy, which it must later give to Reinsert.
	Withhold func(message []byte) bool
	// Blanks is called with the beginning of each Previewed message, including its gRPC prefix. If it
	// returns true, the message is rewritten so that its receiver discards it.
	Blanks func(start []byte) bool
	// OnStreamEnd, if set, is called before the end of the sender's stream is forwarded. It is the last
	// chance to Reinsert withheld messages.
	OnStreamEnd func()
}

// Reader parses, and optionally filters, what one end of a link writes. It is not safe for concurrent use.
//
// While it filters, a message is buffered until its header is complete, and the DATA frames are
// rebuilt. All other frames overtake the buffered bytes: a sender may run out of credit in the middle
// of a header, and its pings and window updates must still arrive.
type Reader struct {
	hooks  Hooks
	frames frames.Scanner
	// expectedPreface has the remaining bytes that the connection must begin with. badPreface is true
	// if it began with others.
	expectedPreface string
	badPreface      bool
	// stream is the id of the link's only HTTP/2 stream. ended is true once the sender has ended it.
	stream      uint32
	streamEnded bool
	// filtering is true while the Reader may change the stream. It follows the argument filter of Read,
	// but changes only between frames. inFrame is true in the middle of an input frame.
	filtering, inFrame bool
	// inNonDataFrame is true while the output is in the middle of a frame other than DATA, or of a
	// header block. No DATA frame can be inserted then.
	inNonDataFrame bool

	scanner Scanner
	// buffered is the beginning of the current message, until it is forwarded.
	buffered []byte
	// previewEnd is the length of buffered at which Hooks.Blanks is due. It is 0 unless a Previewed
	// message is being collected.
	previewEnd int
	// passesCurrentMessage is true while the current message's bytes are forwarded as they arrive.
	passesCurrentMessage bool
	// toReinsert has the messages that were passed to Reinsert. They wait until the current message or
	// frame has ended.
	toReinsert []byte
}

// NewClientReader returns a Reader for the bytes of the end that has dialled.
func NewClientReader(hooks Hooks) *Reader {
	return &Reader{hooks: hooks, frames: frames.NewClientScanner(), expectedPreface: frames.ClientPreface}
}

// NewServerReader returns a Reader for the bytes of the accepting end. A server begins with a short
// frame, so its first byte is 0.
func NewServerReader(hooks Hooks) *Reader { return &Reader{hooks: hooks, expectedPreface: "\x00"} }

// Reinsert queues messages that Hooks.Withhold has taken out of the stream. The next Read that reaches
// a boundary between messages forwards them, even if that Read gets no bytes. If Hooks.Withhold or
// Hooks.Blanks calls Reinsert, they go ahead of the message that the hook is called for.
func (r *Reader) Reinsert(messages []byte) { r.toReinsert = append(r.toReinsert, messages...) }

// BytesToReinsert returns the size of the messages that were passed to Reinsert and are not forwarded yet.
func (r *Reader) BytesToReinsert() int { return len(r.toReinsert) }

// IsFiltering reports whether the Reader is rebuilding frames, so that the receiver's frames may differ
// from the sender's.
func (r *Reader) IsFiltering() bool { return r.filtering }

// Read parses the sender's next bytes, and returns the bytes for the receiver: either p, or the content
// of out. If filter is false, it only calls the hooks, and buffers nothing.
func (r *Reader) Read(p []byte, filter bool, out *Output) ([]byte, error) {
	if err := r.checkPreface(p); err != nil || r.badPreface {
		return p, err
	}
	mayChange := filter || r.filtering
	r.flushReinserted(out)
	for rest := p; len(rest) > 0; {
		if !r.inFrame {
			r.filtering = filter || len(r.buffered) > 0
		}
		var piece frames.Piece
		piece, rest = r.frames.Next(rest)
		r.inFrame = !piece.EndsFrame
		if err := r.scanPiece(piece, out); err != nil {
			return nil, err
		}
		if r.filtering {
			r.passFrame(piece, out)
			r.flushReinserted(out)
		} else if mayChange {
			out.addRaw(piece.Bytes)
		}
	}
	if !mayChange {
		return p, nil
	}
	return out.bytes, nil
}

func (r *Reader) checkPreface(p []byte) error {
	n := min(len(p), len(r.expectedPreface))
	if string(p[:n]) != r.expectedPreface[:n] {
		r.expectedPreface, r.badPreface = "", true
		return r.hooks.OnUnreadable(errPreface)
	}
	r.expectedPreface = r.expectedPreface[n:]
	return nil
}

// scanPiece validates a piece of a frame, and scans the messages in its payload.
func (r *Reader) scanPiece(piece frames.Piece, out *Output) error {
	switch {
	case piece.Part == frames.Padding:
		return r.hooks.OnUnreadable(errPadding)
	case piece.BeginsFrame && (piece.Type == frames.Headers || piece.Type == frames.Data):
		if piece.Stream == 0 || r.stream != 0 && piece.Stream != r.stream {
			return r.hooks.OnUnreadable(errStreams)
		}
		r.stream = piece.Stream
	case piece.Part == frames.Payload && piece.Type == frames.Data && r.belongsToLinkStream(piece):
		return r.scanMessages(piece.Bytes, out)
	}
	return nil
}

func (r *Reader) belongsToLinkStream(piece frames.Piece) bool {
	return r.stream != 0 && piece.Stream == r.stream
}

func (r *Reader) scanMessages(data []byte, out *Output) error {
	for data = r.passUnparsed(data, out); len(data) > 0; data = r.passUnparsed(data, out) {
		n, hasHeader, err := r.scanner.Next(data)
		if r.filtering && r.passesCurrentMessage {
			out.addData(r.stream, data[:n])
		} else if r.filtering {
			r.buffered = append(r.buffered, data[:n]...)
		}
		data = data[n:]
		if err != nil {
			r.passesCurrentMessage, err = true, r.hooks.OnUnreadable(err)
		} else if hasHeader {
			err = r.applyVerdict()
		}
		if err != nil {
			return err
		}
		if r.previewEnd > 0 {
			r.continuePreview(out)
		}
		if r.passesCurrentMessage || r.scanner.isAtEnd() {
			r.flushBuffered(out)
		}
	}
	return nil
}

// passUnparsed forwards the leading messages of data for which Hooks.SkipsParsing returns true, and
// returns the rest.
func (r *Reader) passUnparsed(data []byte, out *Output) (rest []byte) {
	if r.hooks.SkipsParsing == nil || r.passesCurrentMessage || len(r.buffered) > 0 {
		return data
	}
	for rest = data; len(rest) >= PrefixBytes; {
		size := PrefixBytes + int64(binary.BigEndian.Uint32(rest[1:]))
		if size > int64(len(rest)) || !r.hooks.SkipsParsing(rest[:size]) {
			break
		}
		rest = rest[size:]
	}
	out.addData(r.stream, data[:len(data)-len(rest)])
	return rest
}

// applyVerdict calls Hooks.Decide for a message whose header has just been completed, and carries out
// the verdict.
func (r *Reader) applyVerdict() error {
	verdict, err := r.hooks.Decide(r.scanner.Head())
	isBuffered := int64(len(r.buffered)) == r.scanner.offset
	collects := verdict == Buffered || verdict == Previewed
	r.passesCurrentMessage = !collects || !isBuffered || r.streamEnded
	if verdict == Previewed && !r.passesCurrentMessage {
		r.previewEnd = len(r.buffered) + previewBytes
	}
	if err != nil || verdict != Blanked {
		return err
	}
	if !isBuffered {
		return ErrAlreadyForwarded
	}
	r.blankBuffered()
	return nil
}

func (r *Reader) blankBuffered() {
	Blank(r.buffered)
	r.scanner.kind = Link // The node skips the content of the rewritten message, so the scanner must skip it too.
}

// continuePreview lets a Previewed message go on, blanked or not, once enough of it has arrived. One
// that has turned out to be unreadable goes on unchanged.
func (r *Reader) continuePreview(out *Output) {
	isUnreadable := r.passesCurrentMessage
	if !isUnreadable && len(r.buffered) < r.previewEnd && !r.scanner.isAtEnd() {
		return
	}
	if !isUnreadable && r.hooks.Blanks(r.buffered) {
		r.blankBuffered()
	}
	r.flushReinserted(out)
	r.previewEnd, r.passesCurrentMessage = 0, true
}

// flushBuffered forwards the buffered bytes of the current message. If the whole message was buffered
// for Hooks.Withhold, that hook may keep it instead.
func (r *Reader) flushBuffered(out *Output) {
	if r.passesCurrentMessage || !r.hooks.Withhold(r.buffered) {
		r.flushReinserted(out)
		out.addData(r.stream, r.buffered)
	}
	r.buffered = r.buffered[:0]
	r.passesCurrentMessage = !r.scanner.isAtEnd()
	r.flushReinserted(out)
}

// passFrame forwards a piece of a frame, except for the bytes of messages, which scanMessages handles.
func (r *Reader) passFrame(piece frames.Piece, out *Output) {
	switch {
	case piece.Part == frames.Head && !piece.BeginsFrame:
		return
	case piece.Type == frames.Data && r.belongsToLinkStream(piece):
		if piece.Part == frames.Padding {
			out.addPadding(r.stream, len(piece.Bytes))
		}
		if piece.EndsFrame && piece.EndsStream() {
			r.endStream(out)
			out.addHeader(frames.Header{Type: frames.Data, Flags: frames.FlagEndStream, Stream: r.stream})
		}
		return
	case piece.BeginsFrame:
		if r.belongsToLinkStream(piece) && (piece.Type == frames.Reset || piece.EndsStream()) {
			r.endStream(out)
		}
		out.addHeader(piece.Header)
	default:
		out.addRaw(piece.Bytes)
	}
	r.inNonDataFrame = !piece.EndsFrame || piece.NeedsContinuation()
}

// endStream forwards the withheld messages ahead of the frame that ends the stream.
func (r *Reader) endStream(out *Output) {
	if r.hooks.OnStreamEnd != nil {
		r.hooks.OnStreamEnd()
	}
	r.flushReinserted(out)
	r.streamEnded = true
}

func (r *Reader) flushReinserted(out *Output) {
	if len(r.toReinsert) > 0 && !r.passesCurrentMessage && !r.inNonDataFrame && !r.streamEnded {
		out.addData(r.stream, r.toReinsert)
		r.toReinsert = nil
	}
}
