package messages

import (
	"encoding/binary"
	"errors"

	"github.com/slim-cp/slim-cp/internal/sidecar/frames"
)

var (
	errPreface = errors.New("another protocol than HTTP/2")
	errStreams = errors.New("a second stream")
	errPadding = errors.New("a frame with padding")

	// ErrPassedOn says that a message cannot be blanked, since it had begun before the Reader filtered.
	ErrPassedOn = errors.New("a part of the message has been passed on")
)

// Verdict says what becomes of a message whose header is whole.
type Verdict int

const (
	// Passed is for a message whose bytes go on as they come.
	Passed Verdict = iota
	// Blanked is for a message that its receiver is to discard.
	Blanked
	// Gathered is for a message that Hooks.Keep is to see whole. The caller must bound its size.
	Gathered
)

// Hooks are how a Reader asks its caller. After a hook has failed, the Reader must not be used again.
type Hooks struct {
	// Ignores, if it is set, may get a message with its prefix that has come in one piece. If it returns true, the
	// message passes unchecked, which saves most of what a small one costs. It is for a Reader that always filters.
	Ignores func(message []byte) bool
	// Judge sees each other message that begins with its header.
	Judge func(Head) (Verdict, error)
	// Unreadable learns of what a node would not have written. If it returns nil, those bytes pass.
	Unreadable func(cause error) error
	// Keep gets a gathered message with its prefix, and may Blank it. If it returns true, it has kept a copy,
	// which it owes to PutBack.
	Keep func(message []byte) bool
	// Ending, if it is set, is the last chance to call PutBack before the sender ends its stream.
	Ending func()
}

// Reader follows what one end of a link writes. It is for one goroutine at a time.
//
// While it filters, a message waits until its header is whole, and the DATA frames are cut anew. All other
// frames overtake what waits. A sender may run out of credit in the middle of a header, and its pings and
// its own grants of credit must still arrive.
type Reader struct {
	hooks  Hooks
	frames frames.Scanner
	// preface has the bytes with which the sender has yet to begin, and foreign says that it has not.
	preface string
	foreign bool
	// stream is the id of the link's one stream, and ended says that the sender has ended that.
	stream uint32
	ended  bool
	// filters follows the caller's wish, but never within a frame.
	filters, inFrame bool
	// inOtherFrame says that no DATA frame can follow what has been passed on.
	inOtherFrame bool

	messages Scanner
	// held is the beginning of the present message, until that is passing.
	held    []byte
	passing bool
	// returned has the messages that were put back, and that wait for the end of a message or of a frame.
	returned []byte
}

// OfClient returns a Reader for the end that has dialled.
func OfClient(hooks Hooks) *Reader {
	return &Reader{hooks: hooks, frames: frames.OfClient(), preface: frames.ClientPreface}
}

// OfServer returns a Reader for the other end. A server begins with a short frame, whose length begins with 0.
func OfServer(hooks Hooks) *Reader { return &Reader{hooks: hooks, preface: "\x00"} }

// PutBack has kept messages passed on by the next Read that finds a gap for them. That Read may be of no bytes.
func (r *Reader) PutBack(messages []byte) { r.returned = append(r.returned, messages...) }

// Returned counts the bytes that were put back, and have not been passed on.
func (r *Reader) Returned() int { return len(r.returned) }

// Filters reports whether the receiver may have got other frames than the sender is in the middle of.
func (r *Reader) Filters() bool { return r.filters }

// Read returns what the receiver gets for some bytes: these themselves, or others in the output. Unless it is
// to filter, it only asks the hooks, and holds nothing back.
func (r *Reader) Read(p []byte, filter bool, out *Output) ([]byte, error) {
	if err := r.checkPreface(p); err != nil || r.foreign {
		return p, err
	}
	mayChange := filter || r.filters
	r.passReturned(out)
	for rest := p; len(rest) > 0; {
		if !r.inFrame {
			r.filters = filter || len(r.held) > 0
		}
		var piece frames.Piece
		piece, rest = r.frames.Next(rest)
		r.inFrame = !piece.Ends
		if err := r.follow(piece, out); err != nil {
			return nil, err
		}
		if r.filters {
			r.passFrame(piece, out)
			r.passReturned(out)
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
	n := min(len(p), len(r.preface))
	if string(p[:n]) != r.preface[:n] {
		r.preface, r.foreign = "", true
		return r.hooks.Unreadable(errPreface)
	}
	r.preface = r.preface[n:]
	return nil
}

// follow checks a piece, and takes the bytes of messages out of it.
func (r *Reader) follow(piece frames.Piece, out *Output) error {
	switch {
	case piece.Part == frames.Padding:
		return r.hooks.Unreadable(errPadding)
	case piece.Begins && (piece.Type == frames.Headers || piece.Type == frames.Data):
		if piece.Stream == 0 || r.stream != 0 && piece.Stream != r.stream {
			return r.hooks.Unreadable(errStreams)
		}
		r.stream = piece.Stream
	case piece.Part == frames.Payload && piece.Type == frames.Data && r.isOfStream(piece):
		return r.followMessages(piece.Bytes, out)
	}
	return nil
}

func (r *Reader) isOfStream(piece frames.Piece) bool {
	return r.stream != 0 && piece.Stream == r.stream
}

func (r *Reader) followMessages(data []byte, out *Output) error {
	for data = r.passIgnored(data, out); len(data) > 0; data = r.passIgnored(data, out) {
		n, hasHeader, err := r.messages.Next(data)
		if r.filters && r.passing {
			out.addData(r.stream, data[:n])
		} else if r.filters {
			r.held = append(r.held, data[:n]...)
		}
		data = data[n:]
		if err != nil {
			r.passing, err = true, r.hooks.Unreadable(err)
		} else if hasHeader {
			err = r.judge()
		}
		if err != nil {
			return err
		}
		if r.passing || r.messages.isAtEnd() {
			r.passHeld(out)
		}
	}
	return nil
}

// passIgnored passes on the ignored messages with which some bytes begin, and returns the rest.
func (r *Reader) passIgnored(data []byte, out *Output) (rest []byte) {
	if r.hooks.Ignores == nil || r.passing || len(r.held) > 0 {
		return data
	}
	for rest = data; len(rest) >= PrefixBytes; {
		size := PrefixBytes + int64(binary.BigEndian.Uint32(rest[1:]))
		if size > int64(len(rest)) || !r.hooks.Ignores(rest[:size]) {
			break
		}
		rest = rest[size:]
	}
	out.addData(r.stream, data[:len(data)-len(rest)])
	return rest
}

// judge carries out the verdict on a message whose header has just been completed.
func (r *Reader) judge() error {
	verdict, err := r.hooks.Judge(r.messages.Head())
	isHeld := int64(len(r.held)) == r.messages.at
	r.passing = verdict != Gathered || !isHeld || r.ended
	if err != nil || verdict != Blanked {
		return err
	}
	if !isHeld {
		return ErrPassedOn
	}
	Blank(r.held)
	r.messages.kind = Link // The node no longer reads a content, so neither does the scanner.
	return nil
}

// passHeld passes on the beginning of a message that is passing, or a gathered one that nobody keeps.
func (r *Reader) passHeld(out *Output) {
	if r.passing || !r.hooks.Keep(r.held) {
		out.addData(r.stream, r.held)
	}
	r.held = r.held[:0]
	r.passing = !r.messages.isAtEnd()
	r.passReturned(out)
}

// passFrame passes on all of a piece but the bytes of messages.
func (r *Reader) passFrame(piece frames.Piece, out *Output) {
	switch {
	case piece.Part == frames.Head && !piece.Begins:
		return
	case piece.Type == frames.Data && r.isOfStream(piece):
		if piece.Part == frames.Padding {
			out.addPadding(r.stream, len(piece.Bytes))
		}
		if piece.Ends && piece.EndsStream() {
			r.end(out)
			out.addHeader(frames.Header{Type: frames.Data, Flags: frames.FlagEndStream, Stream: r.stream})
		}
		return
	case piece.Begins:
		if r.isOfStream(piece) && (piece.Type == frames.Reset || piece.EndsStream()) {
			r.end(out)
		}
		out.addHeader(piece.Header)
	default:
		out.addRaw(piece.Bytes)
	}
	r.inOtherFrame = !piece.Ends || piece.OpensHeaderBlock()
}

// end gets the kept messages in ahead of the frame that ends the stream.
func (r *Reader) end(out *Output) {
	if r.hooks.Ending != nil {
		r.hooks.Ending()
	}
	r.passReturned(out)
	r.ended = true
}

func (r *Reader) passReturned(out *Output) {
	if len(r.returned) > 0 && !r.passing && !r.inOtherFrame && !r.ended {
		out.addData(r.stream, r.returned)
		r.returned = nil
	}
}
