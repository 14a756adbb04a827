package messages_test

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/slim-cp/slim-cp/sidecar/links/messages"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
)

// embedded encodes a field whose content is the concatenation of parts.
func embedded(number protowire.Number, parts ...[]byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), slices.Concat(parts...))
}

// integer encodes a varint field.
func integer(number protowire.Number, value uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), value)
}

func TestAMalformedNameIsNotDecoded(t *testing.T) {
	hash, text := integer(1, 7), embedded(1, []byte("org"))
	for what, test := range map[string]struct {
		name messages.EncodedName
		ok   bool
	}{
		"hashes and texts":       {slices.Concat(embedded(1, hash), embedded(2, text)), true},
		"only texts":             {embedded(2, text), false},
		"a hash twice":           {embedded(1, hash, hash), false},
		"a hash that is cut off": {embedded(1, hash[:1]), false},
		"a text for a hash":      {embedded(1, text), false},
	} {
		if _, ok := test.name.Decode(); ok != test.ok {
			t.Errorf("%s: decoded: %t, want %t", what, ok, test.ok)
		}
	}
}

func TestANegotiationWithTwoLinkIDsIsNotRead(t *testing.T) {
	id := embedded(1, []byte("first"))
	if n, ok := messages.ReadNegotiation(id); !ok || n.LinkID != "first" {
		t.Errorf("one id is read: %t, as %+v", ok, n)
	}
	if n, ok := messages.ReadNegotiation(slices.Concat(id, embedded(1, []byte("second")))); ok {
		t.Errorf("two ids are read as %+v", n)
	}
}

func TestAPublicationWithAMalformedSessionIsNotRead(t *testing.T) {
	id := integer(3, 9)
	for what, test := range map[string]struct {
		session []byte
		ok      bool
	}{
		"one id":                {id, true},
		"two ids":               {slices.Concat(id, id), false},
		"an id that is cut off": {id[:1], false},
	} {
		message := linkwire.Prefixed(embedded(messages.Publish, embedded(1), embedded(2, test.session)))
		if _, ok := messages.ReadPublication(message); ok != test.ok {
			t.Errorf("%s: read: %t, want %t", what, ok, test.ok)
		}
	}
}

func TestATTLThatIsNoIntegerIsZero(t *testing.T) {
	name := embedded(1, integer(1, 7))
	header := slices.Concat(embedded(1, name), embedded(2, name), integer(15, 9), embedded(6))
	if routing, ok := messages.ReadRouting(header); !ok || routing.TTL != 0 {
		t.Errorf("read: %t, with a TTL of %d", ok, routing.TTL)
	}
}
