package messages

import "encoding/binary"

// Part is a run of bytes that belong to one message.
type Part struct {
	// Bytes has the message's gRPC prefix too, and Body only what follows the prefix.
	Bytes, Body []byte
	// Begins and Ends are true if the part has the message's first and last byte.
	Begins, Ends bool
}

// Boundaries finds where the messages of a stream begin and end, without reading them. The zero value
// is at the beginning of a message.
type Boundaries struct {
	// prefix collects the current message's gRPC prefix; its first prefixFilled bytes have arrived.
	prefix       [PrefixBytes]byte
	prefixFilled int
	// bodyLeft counts the remaining bytes of a message whose prefix is complete.
	bodyLeft int64
}

// Next returns the first part of data, which must not be empty, and the remaining bytes.
func (b *Boundaries) Next(data []byte) (_ Part, rest []byte) {
	begins := b.prefixFilled == 0
	start := copy(b.prefix[b.prefixFilled:], data)
	if b.prefixFilled += start; b.prefixFilled < PrefixBytes {
		return Part{Bytes: data, Begins: begins}, nil
	}
	if start > 0 {
		b.bodyLeft = int64(binary.BigEndian.Uint32(b.prefix[1:]))
	}
	end := start + int(min(b.bodyLeft, int64(len(data)-start)))
	if b.bodyLeft -= int64(end - start); b.bodyLeft == 0 {
		b.prefixFilled = 0
	}
	return Part{Bytes: data[:end], Body: data[start:end], Begins: begins, Ends: b.bodyLeft == 0}, data[end:]
}

// InMessage reports whether the current message has arrived only in part.
func (b *Boundaries) InMessage() bool { return b.prefixFilled > 0 }
