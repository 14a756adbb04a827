package messages

import (
	"io"
	"sync"

	"github.com/slim-cp/slim-cp/internal/sidecar/frames"
)

// maxFrameBytes is the size of a frame that every end of HTTP/2 takes.
const maxFrameBytes = 16 << 10

// outputs are those of the writes that are under way, so that an idle link holds none.
var outputs = sync.Pool{New: func() any { return new(Output) }}

// Output gathers what a Reader makes of one write.
type Output struct {
	bytes []byte
	// open is the DATA frame at the end of the bytes, which may still grow. Its length is 0 if there is none.
	open frames.Header
}

// Forward implements the Write of a connection whose bytes pass a Reader. It writes what read returns for them.
func Forward(to io.Writer, p []byte, read func([]byte, *Output) ([]byte, error)) (int, error) {
	out := outputs.Get().(*Output)
	defer outputs.Put(out)
	*out = Output{bytes: out.bytes[:0]}
	passed, err := read(p, out)
	if err == nil && len(passed) > 0 {
		_, err = to.Write(passed)
	}
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

func (o *Output) addRaw(p []byte) { o.bytes, o.open = append(o.bytes, p...), frames.Header{} }

func (o *Output) addHeader(h frames.Header) { o.bytes, o.open = h.AppendTo(o.bytes), frames.Header{} }

// addData fills the open frame first, so that a message which was read in parts costs its receiver no more frames.
func (o *Output) addData(stream uint32, data []byte) {
	for len(data) > 0 {
		if o.open.Length == 0 || o.open.Length == maxFrameBytes {
			o.open = frames.Header{Type: frames.Data, Stream: stream}
			o.bytes = o.open.AppendTo(o.bytes)
		}
		start := len(o.bytes) - o.open.Length - frames.HeaderBytes
		n := min(len(data), maxFrameBytes-o.open.Length)
		o.open.Length += n
		o.open.AppendTo(o.bytes[:start]) // This overwrites the frame's header.
		o.bytes, data = append(o.bytes, data[:n]...), data[n:]
	}
}

// addPadding adds a frame without data that uses up so much credit, which is at most 256.
func (o *Output) addPadding(stream uint32, n int) {
	o.addHeader(frames.Header{Length: n, Type: frames.Data, Flags: frames.FlagPadded, Stream: stream})
	o.bytes = append(append(o.bytes, byte(n-1)), make([]byte, n-1)...)
}
