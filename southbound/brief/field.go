package brief

import "google.golang.org/protobuf/encoding/protowire"

// These are the protobuf tags of the wire schema, each a field's number and wire type.
const (
	varint    = uint64(protowire.VarintType)
	delimited = uint64(protowire.BytesType)

	// Fields of ControlMessage.
	messageIDTag      = 1<<3 | delimited
	routeListTag      = 5<<3 | delimited
	connectionListTag = 7<<3 | delimited
	registrationTag   = 8<<3 | delimited
	ackTag            = 20<<3 | delimited
	// Fields of list responses and acknowledgements.
	requestIDTag = 1<<3 | delimited
	entryTag     = 2<<3 | delimited
	routeAckTag  = 3<<3 | delimited
	// Field of RegisterNodeRequest.
	reportedTag = 4<<3 | delimited
	// Fields of ConfigurationCommand.
	setTag       = 2<<3 | delimited
	deleteTag    = 3<<3 | delimited
	reconcileTag = 5<<3 | varint
	// Fields of RouteAck.
	routeTag   = 1<<3 | delimited
	successTag = 2<<3 | varint
	// Fields of RouteEntry.
	nameTag       = 1<<3 | delimited
	connectionTag = 2<<3 | delimited
	// Fields of ConnectionEntry.
	numberTag    = 1<<3 | varint
	typeTag      = 2<<3 | varint
	configTag    = 3<<3 | delimited
	linkIDTag    = 4<<3 | delimited
	directionTag = 5<<3 | varint
	peerTag      = 6<<3 | delimited
)

// fieldIter iterates over the fields of an encoded protobuf message.
type fieldIter struct {
	message     []byte
	tag         uint64
	varintValue uint64 // the value of a varint
	// start, valueStart and end are the offsets of the current field, of its value, and of its end.
	start, valueStart, end int
}

// next moves to the next field. It returns false at the end, at a malformed field, and at a wire type
// that these messages do not have.
func (f *fieldIter) next() bool {
	var tag, integer uint64
	var content int
	switch rest := f.message[f.end:]; {
	case len(rest) < 2:
		return false
	case rest[0]|rest[1] < 0x80: // Fast path: most fields have a one-byte tag and a one-byte value or length.
		tag, integer, content = uint64(rest[0]), uint64(rest[1]), f.end+2
	case len(rest) > 2 && rest[0]|rest[2] < 0x80: // Fast path: an entry of a list has a one-byte tag and a two-byte length.
		tag, integer, content = uint64(rest[0]), uint64(rest[1]&0x7f)|uint64(rest[2])<<7, f.end+3
	default:
		tag, content = f.varintAt(f.end)
		integer, content = f.varintAt(content)
	}
	end := content
	switch {
	case content > len(f.message):
		return false
	case tag&7 == delimited && integer <= uint64(len(f.message)-content):
		end += int(integer)
	case tag&7 != varint:
		return false
	}
	f.tag, f.varintValue, f.start, f.valueStart, f.end = tag, integer, f.end, content, end
	return true
}

// varintAt returns the varint at an offset, and the offset after it. That offset is beyond the message
// if there is no valid varint.
func (f *fieldIter) varintAt(at int) (value uint64, end int) {
	if value, length := protowire.ConsumeVarint(f.message[min(at, len(f.message)):]); length > 0 {
		return value, at + length
	}
	return 0, len(f.message) + 1
}

func (f *fieldIter) nextHasTag(tag uint64) bool { return f.next() && f.tag == tag }
func (f *fieldIter) done() bool                 { return f.end == len(f.message) }
func (f *fieldIter) value() []byte              { return f.message[f.valueStart:f.end] }
func (f *fieldIter) encodedField() []byte       { return f.message[f.start:f.end] }
