package messages

import "google.golang.org/protobuf/encoding/protowire"

// Fields iterates over the fields of an encoded protobuf message without allocating. It fails if a
// field that is read occurs twice, since a node would merge the two.
type Fields struct {
	rest   []byte
	failed bool
	// seen has a bit for each field number that was read.
	seen uint64

	// Number, wireType, integer and content describe the current field.
	Number   protowire.Number
	wireType protowire.Type
	integer  uint64
	content  []byte
}

// FieldsOf returns an iterator that is positioned before the first field.
func FieldsOf(encoded []byte) Fields { return Fields{rest: encoded} }

// Next advances to the next field, and reports whether there is one.
func (f *Fields) Next() bool {
	if f.failed || len(f.rest) == 0 {
		return false
	}
	var n int
	if f.Number, f.wireType, n = protowire.ConsumeTag(f.rest); n > 0 {
		f.rest = f.rest[n:]
		n = f.consumeValue()
	}
	f.FailUnless(n > 0)
	f.rest = f.rest[max(n, 0):]
	return !f.failed
}

// consumeValue parses the current field's value, and returns its size in bytes. The size is not
// positive for a malformed value or a protobuf group.
func (f *Fields) consumeValue() (n int) {
	switch f.wireType {
	case protowire.VarintType:
		f.integer, n = protowire.ConsumeVarint(f.rest)
	case protowire.BytesType:
		f.content, n = protowire.ConsumeBytes(f.rest)
	case protowire.Fixed32Type, protowire.Fixed64Type:
		n = protowire.ConsumeFieldValue(f.Number, f.wireType, f.rest)
	}
	return n
}

// Varint reads the current field as an integer.
func (f *Fields) Varint() uint64 {
	f.consumeAs(protowire.VarintType)
	return f.integer
}

// Bytes reads the current field as a string or an embedded message.
func (f *Fields) Bytes() []byte {
	f.consumeAs(protowire.BytesType)
	return f.content
}

func (f *Fields) consumeAs(wanted protowire.Type) {
	f.FailUnless(f.wireType == wanted && !f.WasRead(f.Number))
	f.seen |= 1 << f.Number
}

// WasRead reports whether a field has been read.
func (f *Fields) WasRead(number protowire.Number) bool { return f.seen&(1<<number) != 0 }

// FailUnless marks the iteration as failed unless ok is true.
func (f *Fields) FailUnless(ok bool) { f.failed = f.failed || !ok }

// Failed reports whether the iteration has met a malformed field, has read a field twice, or was failed
// by FailUnless.
func (f *Fields) Failed() bool { return f.failed }
