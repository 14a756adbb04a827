package messages

import "google.golang.org/protobuf/encoding/protowire"

// Fields walks over an encoded message without an allocation. It fails if a field that is read comes
// twice, since a node would merge the two.
type Fields struct {
	rest   []byte
	failed bool
	// seen has a bit for each number that was read.
	seen uint64

	// These are of the present field.
	Number   protowire.Number
	wireType protowire.Type
	integer  uint64
	content  []byte
}

// FieldsOf returns a walk that stands before the first field.
func FieldsOf(encoded []byte) Fields { return Fields{rest: encoded} }

// Next reports whether there is another field.
func (f *Fields) Next() bool {
	if f.failed || len(f.rest) == 0 {
		return false
	}
	var n int
	if f.Number, f.wireType, n = protowire.ConsumeTag(f.rest); n > 0 {
		f.rest = f.rest[n:]
		n = f.consumeValue()
	}
	f.Require(n > 0)
	f.rest = f.rest[max(n, 0):]
	return !f.failed
}

// consumeValue returns the size of the present value, which is not positive for a malformed one or a group.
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

// Varint reads the present field as a number.
func (f *Fields) Varint() uint64 {
	f.take(protowire.VarintType)
	return f.integer
}

// Bytes reads the present field as a text or a message.
func (f *Fields) Bytes() []byte {
	f.take(protowire.BytesType)
	return f.content
}

func (f *Fields) take(wanted protowire.Type) {
	f.Require(f.wireType == wanted && !f.Has(f.Number))
	f.seen |= 1 << f.Number
}

// Has reports whether a field has been read.
func (f *Fields) Has(number protowire.Number) bool { return f.seen&(1<<number) != 0 }

// Require fails the walk unless a condition holds.
func (f *Fields) Require(holds bool) { f.failed = f.failed || !holds }

// Failed reports whether the walk has met a malformed field, or one that came twice.
func (f *Fields) Failed() bool { return f.failed }
