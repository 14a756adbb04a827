package guard

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// schema has those fields of SLIM's Message by which a node decides.
const schema = `name: "slim.proto" dependency: "proto/dataplane/v1/dataplane.proto"
message_type { name: "Message" oneof_decl { name: "kind" }
  field { number: 1 name: "subscribe" type_name: "Routed" oneof_index: 0 }
  field { number: 2 name: "unsubscribe" type_name: "Routed" oneof_index: 0 }
  field { number: 3 name: "publish" type_name: "Routed" oneof_index: 0 }
  field { number: 5 name: "link" type_name: "Link" oneof_index: 0 }
  field { number: 6 name: "ack" type_name: "Ack" oneof_index: 0 } }
message_type { name: "Routed" field { number: 1 name: "header" type_name: "Header" } }
message_type { name: "Link" field { number: 1 name: "negotiation" type_name: "Negotiation" } }
message_type { name: "Ack" }
message_type { name: "Negotiation"
  field { number: 1 name: "link_id" type: TYPE_STRING }
  field { number: 5 name: "connection_type" type: TYPE_UINT64 } }
message_type { name: "Header"
  field { number: 1 name: "source" type_name: ".dataplane.proto.v1.Name" }
  field { number: 2 name: "destination" type_name: ".dataplane.proto.v1.Name" }
  field { number: 7 name: "recv_from" type: TYPE_UINT64 }
  field { number: 8 name: "forward_to" type: TYPE_UINT64 } }`

var messageType = func() protoreflect.MessageDescriptor {
	given := &descriptorpb.FileDescriptorProto{}
	if err := prototext.Unmarshal([]byte(schema), given); err != nil {
		panic(err)
	}
	file, err := protodesc.NewFile(given, protoregistry.GlobalFiles)
	if err != nil {
		panic(err)
	}
	return file.Messages().Get(0)
}()

// decoded is a message as protobuf's own decoder reads it.
type decoded struct{ protoreflect.Message }

func (d decoded) get(n protoreflect.FieldNumber) protoreflect.Value {
	return d.Get(d.Descriptor().Fields().ByNumber(n))
}
func (d decoded) has(n protoreflect.FieldNumber) bool {
	return d.Has(d.Descriptor().Fields().ByNumber(n))
}
func (d decoded) at(n protoreflect.FieldNumber) decoded { return decoded{d.get(n).Message()} }

func decode(message []byte) (_ decoded, ok bool) {
	m := dynamicpb.NewMessage(messageType)
	return decoded{m}, proto.Unmarshal(message, m) == nil
}

func isBlank(message []byte) bool {
	m, ok := decode(message)
	return ok && m.has(5) && !m.at(5).has(1)
}

func (d decoded) name() messages.Name {
	n := messages.Name{HasTexts: d.has(2)}
	for i := range protoreflect.FieldNumber(3) {
		n.Hashes[i], n.Texts[i] = d.at(1).get(i+1).Uint(), []byte(d.at(2).get(i+1).String())
	}
	return n
}

func (d decoded) header() (h header) {
	if kind := d.WhichOneof(messageType.Oneofs().Get(0)); kind != nil {
		h.kind = kind.Number()
	}
	switch h.kind {
	case 1, 2, 3:
		first := d.at(h.kind).at(1)
		h.source, h.destination, h.bypassesRoutes = first.at(1).name(), first.at(2).name(), first.has(7) || first.has(8)
	case 5:
		h.linkID, h.connectionType = d.at(5).at(1).get(1).String(), d.at(5).at(1).get(5).Uint()
	}
	return h
}

func scan(message []byte, cut int) (h header, _ error) {
	var s messages.Scanner
	for p := range slices.Chunk(prefixed(message), cut) {
		for len(p) > 0 {
			n, hasHeader, err := s.Next(p)
			if hasHeader {
				h, err = readHeader(s.Head().Kind, s.Head().Header)
			}
			if p = p[n:]; err != nil {
				return header{}, err
			}
		}
	}
	return h, nil
}

func FuzzScannerAndDecoderSeeTheSameHeader(f *testing.F) {
	for _, c := range verdicts {
		if len(c.message) < 1000 {
			f.Add(c.message, uint8(40), uint8(6))
		}
	}
	f.Fuzz(func(t *testing.T, message []byte, frame, cut uint8) {
		scanned, err := scan(message, int(cut)+1)
		if whole, wholeErr := scan(message, len(message)+5); (err == nil) != (wholeErr == nil) || fmt.Sprint(whole) != fmt.Sprint(scanned) {
			t.Fatalf("cut, the scanner sees %v, %v; whole, %v, %v", scanned, err, whole, wholeErr)
		}
		v := newVisit(platform("enforce"), "acme", int(cut)+1).open(negotiation("of-acme"))
		for data := range slices.Chunk(prefixed(message), int(frame)+1) {
			_ = v.WriteData(1, false, data)
			_ = v.WritePing(false, [8]byte{})
		}
		got := v.arrived().messages[1:]
		if ends := err != nil || scanned.kind == link; ends != (v.err != nil) || ends != (len(got) == 0) {
			t.Fatalf("the scanner says %v, the connection %v, and the node has got %x", err, v.err, got)
		}
		m, ok := decode(message)
		if err != nil || !ok { // A node ends the connection if it cannot decode a message.
			return
		}
		want := m.header()
		if fmt.Sprint(scanned) != fmt.Sprint(want) {
			t.Fatalf("the scanner sees %v, the decoder %v", scanned, want)
		}
		if len(got) > 0 {
			if passes := v.policy.verdict("acme", &want) == allowed && !want.isTooLarge(int64(len(message))); passes != bytes.Equal(got[0], message) || passes == isBlank(got[0]) {
				t.Fatalf("allowed: %t; the node has got %x", passes, got[0])
			}
		}
	})
}
