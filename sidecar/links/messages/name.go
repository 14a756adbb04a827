package messages

import (
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// EncodedName is a Name as a header has it. Most callers only compare names, so none is decoded in advance.
type EncodedName []byte

// Name is a name without its instance id. Its texts alias the bytes from which it was read.
type Name struct {
	// Hashes are what a node routes by. The sender has chosen them, so they need not be those of Texts.
	Hashes   [3]uint64
	Texts    [3][]byte
	HasTexts bool
}

// Decode reads a name's hashes and texts without allocating. ok is false if the name is malformed,
// lacks the hashes, or has a field twice.
func (e EncodedName) Decode() (n Name, ok bool) {
	f := fieldsOf(e)
	for f.next() {
		if f.number != fieldHashes && f.number != fieldTexts {
			continue
		}
		parts := fieldsOf(f.bytes())
		for parts.next() {
			switch i := int(parts.number) - 1; {
			case i >= len(n.Hashes): // This is the instance id.
			case f.number == fieldHashes:
				n.Hashes[i] = parts.varint()
			default:
				n.Texts[i] = parts.bytes()
			}
		}
		f.failUnless(!parts.failed)
	}
	n.HasTexts = f.wasRead(fieldTexts)
	return n, !f.failed && f.wasRead(fieldHashes)
}

// RoutedPart returns the encoded part by which nodes route a name: its hashes and its instance id. It
// is nil if the name lacks that part.
func (e EncodedName) RoutedPart() []byte { return bytesAt(e, fieldHashes) }

// Parse returns the name as the control plane knows it. It allocates, so it is not for every message.
func (e EncodedName) Parse() (_ fsm.Name, ok bool) {
	wire := &dataplanepb.Name{}
	if proto.Unmarshal(e, wire) != nil {
		return fsm.Name{}, false
	}
	name, err := fsm.ParseName(wire)
	return name, err == nil
}
