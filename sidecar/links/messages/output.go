package messages

import (
	"io"
	"sync"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

// outputPool pools the buffers for writes in progress, so that an idle link needs none.
var outputPool = sync.Pool{New: func() any { return new(Output) }}

// Output collects the frames that a Reader produces for one write.
type Output struct {
	bytes []byte
	// openFrame is the header of the DATA frame at the end of bytes, which may still grow. Its length
	// is 0 if there is none.
	openFrame frames.Header
}

// Forward filters p with the function read, and writes the result to the writer to. It serves as the
// Write method of a connection whose bytes go through a Reader.
func Forward(to io.Writer, p []byte, read func([]byte, *Output) ([]byte, error)) (int, error) {
	out := outputPool.Get().(*Output)
	defer outputPool.Put(out)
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

func (o *Output) addRaw(p []byte) { o.bytes, o.openFrame = append(o.bytes, p...), frames.Header{} }

func (o *Output) addHeader(h frames.Header) {
	o.bytes, o.openFrame = h.AppendTo(o.bytes), frames.Header{}
}

// addData appends data in DATA frames. It fills the open frame first, so that a message which was read
// in parts costs its receiver no extra frames.
func (o *Output) addData(stream uint32, data []byte) {
	for len(data) > 0 {
		if o.openFrame.Length == 0 || o.openFrame.Length == frames.MaxFrameBytes {
			o.openFrame = frames.Header{Type: frames.Data, Stream: stream}
			o.bytes = o.openFrame.AppendTo(o.bytes)
		}
		start := len(o.bytes) - o.openFrame.Length - frames.HeaderBytes
		n := min(len(data), frames.MaxFrameBytes-o.openFrame.Length)
		o.openFrame.Length += n
		o.openFrame.AppendTo(o.bytes[:start]) // Rewrite the frame's header in place, with the new length.
		o.bytes, data = append(o.bytes, data[:n]...), data[n:]
	}
}

// addPadding appends a DATA frame with only padding, which uses up n bytes of flow-control credit. n is
// at most 256.
func (o *Output) addPadding(stream uint32, n int) {
	o.addHeader(frames.Header{Length: n, Type: frames.Data, Flags: frames.FlagPadded, Stream: stream})
	o.bytes = append(append(o.bytes, byte(n-1)), make([]byte, n-1)...)
}
