package messages

import "google.golang.org/protobuf/encoding/protowire"

// fields iterates over the fields of an encoded protobuf message without allocating. It fails if a
// field that is read occurs twice, since a node would merge the two.
type fields struct {
	rest []byte
	// failed is true once the iteration has met a malformed field, or has read a field twice.
	failed bool
	// seen has a bit for each field number that was read.
	seen uint64

	// number, wireType, integer and content describe the current field.
	number   protowire.Number
	wireType protowire.Type
	integer  uint64
	content  []byte
}

// fieldsOf returns an iterator that is positioned before the first field.
func fieldsOf(encoded []byte) fields { return fields{rest: encoded} }

// next advances to the next field, and reports whether there is one.
func (f *fields) next() bool {
	if f.failed || len(f.rest) == 0 {
		return false
	}
	var n int
	if f.number, f.wireType, n = protowire.ConsumeTag(f.rest); n > 0 {
		f.rest = f.rest[n:]
		n = f.consumeValue()
	}
	f.failUnless(n > 0)
	f.rest = f.rest[max(n, 0):]
	return !f.failed
}

// consumeValue parses the current field's value, and returns its size in bytes. The size is not
// positive for a malformed value or a protobuf group.
func (f *fields) consumeValue() (n int) {
	switch f.wireType {
	case protowire.VarintType:
		f.integer, n = protowire.ConsumeVarint(f.rest)
	case protowire.BytesType:
		f.content, n = protowire.ConsumeBytes(f.rest)
	case protowire.Fixed32Type, protowire.Fixed64Type:
		n = protowire.ConsumeFieldValue(f.number, f.wireType, f.rest)
	}
	return n
}

// varint reads the current field as an integer.
func (f *fields) varint() uint64 {
	f.consumeAs(protowire.VarintType)
	return f.integer
}

// lastVarint reads the current field as an integer that may occur again, in which case a node takes the
// last. It never fails the iteration, and returns 0 for another type of field.
func (f *fields) lastVarint() uint64 {
	if f.wireType != protowire.VarintType {
		return 0
	}
	return f.integer
}

// bytes reads the current field as a string or an embedded message. It returns nil if that fails.
func (f *fields) bytes() []byte {
	if f.consumeAs(protowire.BytesType); f.failed {
		return nil
	}
	return f.content
}

func (f *fields) consumeAs(wanted protowire.Type) {
	f.failUnless(f.wireType == wanted && !f.wasRead(f.number))
	f.seen |= 1 << f.number
}

// wasRead reports whether a field has been read.
func (f *fields) wasRead(number protowire.Number) bool { return f.seen&(1<<number) != 0 }

// failUnless marks the iteration as failed unless ok is true.
func (f *fields) failUnless(ok bool) { f.failed = f.failed || !ok }

// bytesAt returns the embedded message at a path of field numbers, or nil.
func bytesAt(encoded []byte, path ...protowire.Number) []byte {
	for _, number := range path {
		encoded = firstBytes(encoded, number)
	}
	return encoded
}

func firstBytes(encoded []byte, number protowire.Number) []byte {
	for f := fieldsOf(encoded); f.next(); {
		if f.number == number && f.wireType == protowire.BytesType {
			return f.content
		}
	}
	return nil
}

// enter returns as much of an embedded message as start has, or nil if start does not begin with that field.
func enter(start []byte, number protowire.Number) []byte {
	found, wireType, tagBytes := protowire.ConsumeTag(start)
	if found != number || wireType != protowire.BytesType {
		return nil
	}
	length, lengthBytes := protowire.ConsumeVarint(start[tagBytes:])
	if lengthBytes < 0 {
		return nil
	}
	content := start[tagBytes+lengthBytes:]
	return content[:min(length, uint64(len(content)))]
}
