package pacing

import (
	"bytes"
	"encoding/binary"
)

// These are from RFC 9113.
const (
	prefaceBytes, headerBytes = 24, 9
	// updateBytes is the length of a WINDOW_UPDATE.
	updateBytes = headerBytes + 4
	// maxCredit is the largest window, and also the mask of an increment.
	maxCredit = 1<<31 - 1

	typeData, typeHeaders, typePushPromise, typeContinuation = 0x0, 0x1, 0x5, 0x9
	flagEndHeaders                                           = 0x4
)

// updateHeader begins each WINDOW_UPDATE for the whole connection.
const updateHeader = "\x00\x00\x04\x08\x00\x00\x00\x00\x00"

// update returns the frame that gives so much credit.
func update(credit int64) []byte {
	return binary.BigEndian.AppendUint32([]byte(updateHeader), uint32(credit))
}

// scanner follows the frames that one end writes, however they are cut into reads.
type scanner struct {
	// header is the beginning of the next frame, of which so many bytes are passed on already.
	header []byte
	passed int
	// left counts the bytes until the next frame, and isData says that they use up credit.
	left   int
	isData bool
	// inHeaderBlock says that only a CONTINUATION may follow.
	inHeaderBlock bool
}

// chunk is what the scanner has made of one read.
type chunk struct {
	// bytes are to be passed on. They lack the updates, whose sum is credit.
	bytes  []byte
	credit int64
	// data counts the bytes that have used up credit.
	data int64
	// gap is the last place in bytes at which a frame can be put in, or noGap.
	gap int
}

const noGap = -1

// scan appends to out. That may share its array with in, if it begins updateBytes earlier.
func (s *scanner) scan(out, in []byte) chunk {
	c := chunk{bytes: out, gap: noGap}
	for len(in) > 0 {
		if n := min(s.left, len(in)); n > 0 {
			c.bytes, in, s.left = append(c.bytes, in[:n]...), in[n:], s.left-n
			if s.isData {
				c.data += int64(n)
			}
		} else {
			s.header, in = append(s.header, in[0]), in[1:]
			s.scanHeader(&c)
		}
		if s.left == 0 && s.passed == 0 && !s.inHeaderBlock {
			c.gap = len(c.bytes)
		}
	}
	return c
}

// scanHeader holds the beginning of a frame back for as long as it may be that of an update.
func (s *scanner) scanHeader(c *chunk) {
	if bytes.HasPrefix([]byte(updateHeader), s.header[:min(len(s.header), headerBytes)]) {
		if len(s.header) == updateBytes {
			c.credit += int64(binary.BigEndian.Uint32(s.header[headerBytes:]) & maxCredit)
			s.header = s.header[:0]
		}
		return
	}
	c.bytes, s.passed = append(c.bytes, s.header[s.passed:]...), len(s.header)
	if len(s.header) < headerBytes {
		return
	}
	length, kind, flags := binary.BigEndian.Uint32(s.header)>>8, s.header[3], s.header[4]
	hasHeaders := kind == typeHeaders || kind == typePushPromise || kind == typeContinuation
	s.left, s.isData, s.inHeaderBlock = int(length), kind == typeData, hasHeaders && flags&flagEndHeaders == 0
	s.header, s.passed = s.header[:0], 0
}
