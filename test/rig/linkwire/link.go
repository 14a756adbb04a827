package linkwire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
)

// MaxFrameBytes is the largest frame that a node takes.
const MaxFrameBytes = 16 << 10

// End keeps what is written to it.
type End struct {
	net.Conn

	mu  sync.Mutex
	got []byte
}

func (e *End) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.got = append(e.got, p...)
	return len(p), nil
}

// SetWriteDeadline does nothing, since no write waits.
func (*End) SetWriteDeadline(time.Time) error { return nil }

// Bytes returns all that has been written.
func (e *End) Bytes() []byte {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clip(e.got)
}

// Content is what some frames carry.
type Content struct {
	// Messages are the whole ones of stream 1, with their prefixes.
	Messages [][]byte
	// Credit is what the DATA frames of each stream have used up.
	Credit map[uint32]int
	// Others are the frames but those with data of stream 1.
	Others []http2.FrameHeader
	Ended  bool
}

// Parse fails the test for frames that a node would refuse.
func Parse(tb testing.TB, wire []byte) Content {
	tb.Helper()
	reader := http2.NewFramer(nil, bytes.NewReader(bytes.TrimPrefix(wire, []byte(http2.ClientPreface))))
	reader.SetMaxReadFrameSize(MaxFrameBytes)
	c := Content{Credit: map[uint32]int{}}
	var stream []byte
	for frame, err := reader.ReadFrame(); !errors.Is(err, io.EOF); frame, err = reader.ReadFrame() {
		if err != nil {
			tb.Fatalf("a frame cannot be read: %v", err)
		}
		head := frame.Header()
		data, isData := frame.(*http2.DataFrame)
		if isData {
			c.Credit[head.StreamID] += int(head.Length)
		}
		switch {
		case !isData || head.StreamID != 1:
			c.Others = append(c.Others, head)
		case c.Ended:
			tb.Fatal("data follows the end of its stream")
		default:
			stream = append(stream, data.Data()...)
		}
		c.Ended = c.Ended || head.StreamID == 1 && (head.Flags.Has(http2.FlagDataEndStream) || head.Type == http2.FrameRSTStream)
	}
	for len(stream) >= 5 && len(stream) >= 5+int(binary.BigEndian.Uint32(stream[1:])) {
		size := 5 + binary.BigEndian.Uint32(stream[1:])
		c.Messages, stream = append(c.Messages, stream[:size]), stream[size:]
	}
	return c
}

// Way is one direction of a link, in a bubble.
type Way struct {
	*http2.Framer
	tb    testing.TB
	end   End
	taken int
}

// Open returns both directions of a link that passes a stage. Its stream has begun.
func Open(tb testing.TB, wrap func(line, node net.Conn, contain func(func())) (_, _ net.Conn)) (in, out *Way) {
	in, out = &Way{tb: tb}, &Way{tb: tb}
	toLine, toNode := wrap(&out.end, &in.end, func(run func()) { run() })
	_, err := io.WriteString(toNode, http2.ClientPreface)
	in.Framer, out.Framer = http2.NewFramer(toNode, nil), http2.NewFramer(toLine, nil)
	for _, way := range []*Way{in, out} {
		err = errors.Join(err, way.WriteSettings(), way.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte{0x83}, EndHeaders: true}))
	}
	if err != nil {
		tb.Fatal(err)
	}
	return in, out
}

// Send writes messages.
func (w *Way) Send(messages ...Message) {
	w.tb.Helper()
	for _, m := range messages {
		for data := range slices.Chunk(m.Encode(), MaxFrameBytes) {
			if err := w.WriteData(1, false, data); err != nil {
				w.tb.Fatal(err)
			}
		}
	}
}

// Take returns the messages that have arrived since the last call, without the blank ones.
func (w *Way) Take() [][]byte {
	w.tb.Helper()
	synctest.Wait()
	arrived := Parse(w.tb, w.end.Bytes()).Messages[w.taken:]
	w.taken += len(arrived)
	return slices.DeleteFunc(arrived, IsBlank)
}

// Expect fails the test unless Take returns just these messages.
func (w *Way) Expect(want ...Message) {
	w.tb.Helper()
	got := w.Take()
	if !slices.EqualFunc(got, want, func(arrived []byte, m Message) bool { return bytes.Equal(arrived, m.Encode()) }) {
		w.tb.Fatalf("%d messages have arrived, which are not the %d expected ones", len(got), len(want))
	}
}
