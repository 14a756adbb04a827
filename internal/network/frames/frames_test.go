package frames_test

import (
	"bytes"
	"io"
	"reflect"
	"slices"
	"testing"

	"golang.org/x/net/http2"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

// frame is what a scanner or the library has made of one.
type frame struct {
	frames.Header
	data string // This is the payload of a DATA frame, without its padding.
}

func sample() []byte {
	var wire bytes.Buffer
	framer := http2.NewFramer(&wire, nil)
	_ = framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20})
	_ = framer.WriteSettingsAck()
	_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte("ab"), EndHeaders: true})
	_ = framer.WriteData(1, false, []byte("plain"))
	_ = framer.WriteDataPadded(1, false, []byte("padded"), []byte{0, 0, 0})
	_ = framer.WriteDataPadded(1, false, []byte("by nothing"), []byte{})
	_ = framer.WriteDataPadded(1, false, nil, []byte{0})
	_ = framer.WritePing(false, [8]byte{})
	_ = framer.WriteWindowUpdate(1, 5)
	_ = framer.WriteData(1, true, nil)
	return wire.Bytes()
}

// scan returns the whole frames of a connection that arrives in reads of one size.
func scan(t *testing.T, scanner frames.Scanner, wire []byte, size int) (found []frame) {
	t.Helper()
	var passed []byte
	var present frame
	for read := range slices.Chunk(wire, size) {
		for len(read) > 0 {
			var piece frames.Piece
			if piece, read = scanner.Next(read); len(piece.Bytes) == 0 {
				t.Fatal("a piece is empty")
			}
			passed = append(passed, piece.Bytes...)
			if piece.BeginsFrame {
				present = frame{Header: piece.Header}
			}
			if piece.Part == frames.Payload && piece.Type == frames.Data {
				present.data += string(piece.Bytes)
			}
			if piece.EndsFrame && piece.Part != frames.Preface {
				found = append(found, present)
			}
		}
	}
	if !bytes.Equal(passed, wire) {
		t.Fatalf("reads of %d: the pieces are not the bytes", size)
	}
	return found
}

// decode returns the frames up to the first that the library refuses.
func decode(wire []byte) (found []frame) {
	framer := http2.NewFramer(io.Discard, bytes.NewReader(wire))
	framer.SetMaxReadFrameSize(uint32(len(wire)))
	for {
		read, err := framer.ReadFrame()
		if err != nil {
			return found
		}
		h := read.Header()
		f := frame{Length: int(h.Length), Type: frames.Type(h.Type), Flags: byte(h.Flags), Stream: h.StreamID}
		if data, ok := read.(*http2.DataFrame); ok {
			f.data = string(data.Data())
		}
		found = append(found, f)
	}
}

func TestFramesAreFoundHoweverTheyAreCut(t *testing.T) {
	wire := sample()
	want := decode(wire)
	if len(want) != 10 || !want[9].EndsStream() || want[1].EndsStream() {
		t.Fatalf("the sample has %+v", want)
	}
	for size := 1; size <= len(wire); size++ {
		if got := scan(t, frames.Scanner{}, wire, size); !reflect.DeepEqual(got, want) {
			t.Errorf("a server's reads of %d: got %+v, want %+v", size, got, want)
		}
		if got := scan(t, frames.NewClientScanner(), append([]byte(http2.ClientPreface), wire...), size); !reflect.DeepEqual(got, want) {
			t.Errorf("a client's reads of %d: got %+v, want %+v", size, got, want)
		}
	}
}

func FuzzScannerAgreesWithTheLibrary(f *testing.F) {
	f.Add(sample(), uint8(3))
	f.Add([]byte("\x00\x00\x02\x00\x08\x00\x00\x00\x01\xffx"), uint8(0)) // Its padding is longer than the frame.
	f.Fuzz(func(t *testing.T, wire []byte, size uint8) {
		got, want := scan(t, frames.Scanner{}, wire, int(size)+1), decode(wire)
		if len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
			t.Errorf("got %+v, want it to begin with %+v", got, want)
		}
	})
}
