package messages_test

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
	"github.com/slim-cp/slim-cp/sidecar/ping/wire"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
)

var (
	moderator = fsm.Name{C0: "org", C1: "ns", C2: "moderator", ID: fsm.InstanceID{1}}
	guest     = fsm.Name{C0: "org", C1: "ns", C2: "guest", ID: fsm.InstanceID{2}}
	room      = fsm.Name{C0: "org", C1: "ns", C2: "room", ID: fsm.InstanceID{3}}

	invitation = linkwire.Message{
		Kind: linkwire.JoinRequest, From: moderator.Wire(), To: guest.Wire(), Session: 70_000, ID: 9, TTL: 7,
		InChannel: true, Channel: room.Wire(), Interval: 1500 * time.Millisecond,
	}
)

func TestAJoinRequestIsReadWhole(t *testing.T) {
	p, ok := messages.ReadPublication(invitation.Encode())
	if !ok || p.Type != messages.JoinRequest || p.SessionID != 70_000 || p.MessageID != 9 || !p.InChannel {
		t.Fatalf("read: %t, as %+v", ok, p)
	}
	routing, ok := p.Routing()
	if !ok || routing.TTL != 7 || routing.BypassesRoutes || p.Join().RetryInterval != invitation.Interval {
		t.Errorf("read: %t, as %+v and %+v", ok, routing, p.Join())
	}
	for want, encoded := range map[fsm.Name]messages.EncodedName{moderator: routing.Source, guest: routing.Destination, room: p.Join().Control} {
		if got, ok := encoded.Parse(); !ok || got != want {
			t.Errorf("read %v as %v: %t", want, got, ok)
		}
	}
}

func TestInstancesDifferOnlyInTheirRoutedPart(t *testing.T) {
	other := guest
	other.ID = fsm.InstanceID{7}
	p, _ := messages.ReadPublication(linkwire.Message{Kind: linkwire.Data, From: guest.Wire(), To: other.Wire()}.Encode())
	routing, _ := p.Routing()
	source, _ := routing.Source.Decode()
	destination, _ := routing.Destination.Decode()
	if !reflect.DeepEqual(source, destination) || bytes.Equal(routing.Source.RoutedPart(), routing.Destination.RoutedPart()) {
		t.Errorf("the names are %+v and %+v, encoded as %+v", source, destination, routing)
	}
}

func TestAMalformedNameAtTheStartIsNoName(t *testing.T) {
	for label, header := range map[string]string{
		"a destination that is a number": "\x0a\x01s\x10\x01",
		"a second source":                "\x0a\x01s\x12\x01d\x0a\x01t",
	} {
		start := append([]byte{0x1a, 0x7f, 0x0a, byte(len(header))}, header...)
		if source, destination, ok := messages.NamesAtStart(start); ok {
			t.Errorf("%s: the names are %q and %q", label, source, destination)
		}
	}
}

func TestHeadersAreReadWithoutAllocating(t *testing.T) {
	encoded := invitation.Encode()
	allocations := testing.AllocsPerRun(10, func() {
		p, _ := messages.ReadPublication(encoded)
		routing, _ := p.Routing()
		_, _, hasNames := messages.NamesAtStart(encoded[messages.PrefixBytes:])
		if _, ok := routing.Source.Decode(); !ok || !hasNames || routing.Destination.RoutedPart() == nil {
			t.Error("the names are not read")
		}
	})
	if allocations > 0 {
		t.Errorf("a message costs %v allocations", allocations)
	}
}

// facts are what the readers find in a message. A reader that fails leaves its facts zero.
type facts struct {
	kind           messages.Type
	messageID, ttl uint32
	inChannel      bool
	names, atStart [2][3]uint64
}

func readFacts(message []byte) (found facts) {
	hashes := func(source, destination messages.EncodedName) [2][3]uint64 {
		from, _ := source.Decode()
		to, _ := destination.Decode()
		return [2][3]uint64{from.Hashes, to.Hashes}
	}
	if source, destination, ok := messages.NamesAtStart(message[messages.PrefixBytes:]); ok {
		found.atStart = hashes(source, destination)
	}
	if p, ok := messages.ReadPublication(message); ok {
		p.Join().Control.Parse()
		routing, _ := p.Routing()
		found.kind, found.messageID, found.inChannel = p.Type, p.MessageID, p.InChannel
		found.ttl, found.names = routing.TTL, hashes(routing.Source, routing.Destination)
	}
	return found
}

func decodedFacts(p *wire.Publish) facts {
	hashes := func(name *dataplanepb.Name) [3]uint64 {
		return [3]uint64{name.GetName().GetComponent_0(), name.GetName().GetComponent_1(), name.GetName().GetComponent_2()}
	}
	names := [2][3]uint64{hashes(p.GetHeader().GetSource()), hashes(p.GetHeader().GetDestination())}
	return facts{
		kind: messages.Type(p.GetSession().GetMessageType()), messageID: p.GetSession().GetMessageId(),
		inChannel: p.GetSession().GetType() == 2, ttl: p.GetHeader().GetTtl(), names: names, atStart: names,
	}
}

// No bytes make a reader panic. In a publication as a node writes it, the readers find what protobuf's own
// decoder does; in its beginning they find that or nothing. Package guard compares the readers with the
// decoder for bytes that no node would write.
func FuzzReadersAndDecoderSeeTheSamePublication(f *testing.F) {
	for _, m := range []linkwire.Message{invitation, invitation.Reply(linkwire.Data)} {
		body := m.Encode()[messages.PrefixBytes:]
		for cut := range len(body) {
			f.Add(body, uint16(cut))
		}
	}
	f.Fuzz(func(t *testing.T, body []byte, cut uint16) {
		readFacts(linkwire.Prefixed(body))
		var decoded wire.Message
		if (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(body, &decoded) != nil {
			return
		}
		p := decoded.GetPublish()
		if p.GetSession() == nil || p.GetHeader().GetSource().GetName() == nil || p.GetHeader().GetDestination().GetName() == nil {
			return
		}
		written, err := proto.Marshal(&wire.Message{Publish: p})
		if err != nil {
			t.Fatal(err)
		}
		message, want := linkwire.Prefixed(written), decodedFacts(p)
		if got := readFacts(message); got != want {
			t.Fatalf("the readers see %+v, the decoder %+v", got, want)
		}
		start := slices.Clip(message[:min(len(message), messages.PrefixBytes+int(cut))])
		if got := readFacts(start); got != want && got != (facts{}) && got != (facts{atStart: want.atStart}) {
			t.Fatalf("in the first %d bytes the readers see %+v, the decoder in all %+v", len(start), got, want)
		}
	})
}
