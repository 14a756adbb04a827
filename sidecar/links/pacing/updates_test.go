package pacing

import (
	"bytes"
	"slices"
	"testing"

	"golang.org/x/net/http2"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

// sample returns some frames, the same without the connection's updates, and the gaps in the latter.
func sample() (all, kept []byte, gaps []int) {
	var written bytes.Buffer
	framer := http2.NewFramer(&written, nil)
	add := func(keep, gapFollows bool, _ error) {
		all = append(all, written.Bytes()...)
		if keep {
			kept = append(kept, written.Bytes()...)
		}
		if gapFollows {
			gaps = append(gaps, len(kept))
		}
		written.Reset()
	}
	add(true, true, framer.WriteSettings())
	add(false, true, framer.WriteWindowUpdate(0, 1000))
	add(true, false, framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte("ab")}))
	add(true, false, framer.WriteContinuation(1, false, []byte("cd")))
	add(true, true, framer.WriteContinuation(1, true, nil))
	add(true, true, framer.WriteWindowUpdate(1, 50))
	add(true, true, framer.WriteData(1, false, frames.AppendWindowUpdate(nil, 0, 7)))
	add(true, true, framer.WriteDataPadded(1, false, []byte("x"), []byte{0, 0}))
	add(false, true, framer.WriteWindowUpdate(0, 200))
	add(true, true, framer.WritePing(false, [8]byte{}))
	return all, kept, gaps
}

func TestFramesPassHoweverTheyAreCut(t *testing.T) {
	all, kept, gaps := sample()
	for size := 1; size <= len(all); size++ {
		var filter windowUpdateFilter
		var scanner frames.Scanner
		var sum filteredRead
		var dataBytes int64
		for read := range slices.Chunk(all, size) {
			buffer := append(make([]byte, updateBytes), read...)
			dataBytes += countData(&scanner, read)
			c := filter.scan(buffer[:0], buffer[updateBytes:])
			if at := len(sum.bytes) + c.lastFrameBoundary; c.lastFrameBoundary != noBoundary && at > 0 && !slices.Contains(gaps, at) {
				t.Errorf("reads of %d: a frame would be put in at %d, and there are gaps at %v", size, at, gaps)
			}
			sum = filteredRead{append(sum.bytes, c.bytes...), sum.credit + c.credit, len(sum.bytes) + c.lastFrameBoundary}
		}
		if !bytes.Equal(sum.bytes, kept) || sum.credit != 1200 || dataBytes != updateBytes+4 || sum.lastFrameBoundary != len(kept) {
			t.Errorf("reads of %d: got %+v, want the bytes %v", size, sum, kept)
		}
	}
}

func FuzzScannerDropsOnlyUpdates(f *testing.F) {
	all, _, _ := sample()
	f.Add(all)
	f.Fuzz(func(t *testing.T, in []byte) {
		var frames windowUpdateFilter
		c := frames.scan(nil, in)
		dropped := len(in) - len(c.bytes) - len(frames.buffered)
		if dropped%updateBytes != 0 || dropped > bytes.Count(in, []byte(updateHeader))*updateBytes || c.lastFrameBoundary > len(c.bytes) {
			t.Errorf("%d bytes are dropped, and the rest is %+v", dropped, c)
		}
	})
}
