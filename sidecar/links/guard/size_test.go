package guard

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// ofSize pads a message of some megabytes to an exact size.
func ofSize(size int, build func(padding []byte) []byte) []byte {
	padding := size
	for range 3 {
		padding -= len(build(make([]byte, padding))) - size
	}
	return build(make([]byte, padding))
}

func TestNoMessageOfATenantCanOutgrowTheLimitOfTheNextNode(t *testing.T) {
	withContent := func(kind protowire.Number) func([]byte) []byte {
		return func(padding []byte) []byte { return field(3, between(own, chat), field(3, field(kind, padding))) }
	}
	withMetadata := func(message []byte) func([]byte) []byte {
		return func(padding []byte) []byte { return slices.Concat(message, field(metadata, padding)) }
	}
	data, command := withContent(1), withContent(2)
	for label, c := range map[string]struct {
		message []byte
		want    reason
		ends    bool
	}{
		"the largest message":        {ofSize(4<<20-1024, data), allowed, false},
		"one byte more":              {ofSize(4<<20-1023, data), tooLarge, false},
		"4 MiB":                      {ofSize(4<<20, data), tooLarge, false},
		"a subscription":             {ofSize(4<<20, withMetadata(subscription(own))), tooLarge, false},
		"the longest name":           {subscription("acme/app/" + strings.Repeat("x", 4<<10-7)), allowed, false},
		"a longer name":              {subscription("acme/app/" + strings.Repeat("x", 4<<10-6)), tooLarge, false},
		"an acknowledgement":         {ofSize(4<<20, withMetadata(field(6))), tooLarge, true},
		"the largest command":        {ofSize(2<<20, command), allowed, false},
		"a larger command":           {ofSize(2<<20+1, command), unreadable, true},
		"a command and metadata":     {ofSize(3<<20, withMetadata(command(nil))), unreadable, true},
		"a command behind data":      {field(3, between(own, chat), field(3, field(1, make([]byte, 3<<20))), field(3, field(2))), unreadable, true},
		"a header behind data":       {field(3, between(own, chat), field(3, field(1, make([]byte, 3<<20))), between(own, db)), unreadable, true},
		"a session behind data":      {field(3, between(own, chat), field(3, field(1, make([]byte, 3<<20))), field(2)), allowed, false},
		"a field beyond its content": {field(3, between(own, chat), field(3, []byte{0x0a, 2}), field(1), field(9, make([]byte, 3<<20))), unreadable, true},
	} {
		t.Run(label, func(t *testing.T) {
			// The first message makes the pair of names one that was allowed.
			v := linked(platform("enforce")).send(publication(own, chat)).send(c.message)
			v.wantShown(t, c.want, true)
			got := v.arrived().messages[2:]
			if c.ends != (v.err != nil) || c.ends != (len(got) == 0) {
				t.Fatalf("the error is %v, and %d messages have arrived", v.err, len(got))
			}
			if !c.ends && (bytes.Equal(got[0], c.message) != (c.want == allowed) || isBlank(got[0]) == (c.want == allowed)) {
				t.Errorf("the node has got %.20x", got[0])
			}
			v = linked(platform("report")).send(c.message)
			if v.wantShown(t, c.want, false); !bytes.Equal(v.node.got, v.sent) {
				t.Error("under report the node has got other bytes")
			}
		})
	}
}
