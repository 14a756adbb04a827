package guard

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/net/http2"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const own, chat, db, theirs = "acme/app/client", "hub/api/chat", "hub/internal/db", "globex/app/client"

const maxFrameBytes, maxHeaderBytes = 16 << 10, 128 << 10

// metadata is the field of a message that is no kind.
const metadata = 4

func groups(names ...string) *slimcppb.GroupList { return &slimcppb.GroupList{Groups: names} }

// platform is that of docs/tenants.md, with further rules. It is nil for the mode "".
func platform(mode string, more ...*slimcppb.NameRule) *slimcppb.GuardTerms {
	if mode == "" {
		return nil
	}
	return &slimcppb.GuardTerms{
		Guard: &slimcppb.Guard{Trusted: []string{"hub-a", "hub-b"}, Report: mode == "report"},
		Names: &slimcppb.NameRules{Rules: append(more,
			&slimcppb.NameRule{Match: "$group/*/*", Announce: groups("$group")},
			&slimcppb.NameRule{Match: "hub/*/*", Announce: groups("hub-a", "hub-b")},
			&slimcppb.NameRule{Match: "hub/internal/*", Announce: groups("hub-a", "hub-b"), Export: groups()},
		)},
		Segments: []*slimcppb.GroupList{groups("hub-b", "hub-a", "acme"), groups("globex", "hub-a", "hub-b")},
		Links:    map[string]string{"of-acme": "acme", "of-globex": "globex"},
	}
}

func field(number protowire.Number, content ...[]byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), slices.Concat(content...))
}

func number(of protowire.Number, value uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(nil, of, protowire.VarintType), value)
}

// encodeName reads "HASHED as TEXT" as a name with the text of another one, and "HASHED as " as one without.
func encodeName(text string) []byte {
	wire := func(text string) *dataplanepb.Name {
		if parts := strings.Split(text, "/"); len(parts) == 3 {
			return fsm.Name{C0: parts[0], C1: parts[1], C2: parts[2]}.Wire()
		}
		return nil
	}
	hashed, shown, differs := strings.Cut(text, " as ")
	name := wire(hashed)
	if differs {
		name.StrName = wire(shown).GetStrName()
	}
	encoded, _ := proto.Marshal(name)
	return encoded
}

func between(from, to string, more ...[]byte) []byte {
	return field(1, field(1, encodeName(from)), field(2, encodeName(to)), slices.Concat(more...))
}

var content = field(3, bytes.Repeat([]byte("x"), 200))

func publication(from, to string, more ...[]byte) []byte {
	return field(3, between(from, to, more...), content)
}

func subscription(to string, more ...[]byte) []byte {
	return field(1, between(own, to, more...), number(2, 1<<63))
}

func negotiation(id string, more ...[]byte) []byte {
	return field(5, field(1, field(1, []byte(id)), slices.Concat(more...)))
}

func prefixed(messages ...[]byte) (stream []byte) {
	for _, m := range messages {
		stream = append(binary.BigEndian.AppendUint32(append(stream, 0), uint32(len(m))), m...)
	}
	return stream
}

// end keeps what is written to it.
type end struct {
	net.Conn
	got    []byte
	closed bool
}

func (e *end) Write(p []byte) (int, error) { e.got = append(e.got, p...); return len(p), nil }
func (e *end) Close() error                { e.closed = true; return nil }

// visit is one connection of a group. Its frames are written and read by another implementation of HTTP/2.
type visit struct {
	*Guard
	*http2.Framer
	conn       net.Conn
	node, line end
	sent       []byte
	// cut is the size of a write, and err the first that one has returned.
	cut int
	err error
}

func newVisit(terms *slimcppb.GuardTerms, group string, cut int) *visit {
	v := &visit{Guard: New(hclog.NewNullLogger()), cut: cut}
	v.SetTerms(terms)
	v.conn, v.Framer = v.Protect(&v.node, group, &v.line), http2.NewFramer(v, nil)
	return v
}

func (v *visit) Write(p []byte) (int, error) {
	v.sent = append(v.sent, p...)
	for part := range slices.Chunk(p, v.cut) {
		if v.err == nil {
			_, v.err = v.conn.Write(part)
		}
	}
	return len(p), nil
}

// open begins the stream, and sends some messages.
func (v *visit) open(messages ...[]byte) *visit {
	_, _ = v.Write([]byte(http2.ClientPreface))
	_ = v.WriteSettings()
	_ = v.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte{0x83}, EndHeaders: true})
	return v.send(messages...)
}

func (v *visit) send(messages ...[]byte) *visit {
	for data := range slices.Chunk(prefixed(messages...), maxFrameBytes) {
		_ = v.WriteData(1, false, data)
	}
	return v
}

func linked(terms *slimcppb.GuardTerms) *visit {
	return newVisit(terms, "acme", 1<<16).open(negotiation("of-acme"))
}

// arrivals are what the node has got whole.
type arrivals struct {
	messages [][]byte
	pings    int
	ended    bool
}

func (v *visit) arrived() (a arrivals) {
	reader := http2.NewFramer(nil, bytes.NewReader(bytes.TrimPrefix(v.node.got, []byte(http2.ClientPreface))))
	reader.SetMaxReadFrameSize(16384)
	var stream []byte
	for frame, err := reader.ReadFrame(); err == nil; frame, err = reader.ReadFrame() {
		switch frame := frame.(type) {
		case *http2.DataFrame:
			stream, a.ended = append(stream, frame.Data()...), frame.StreamEnded()
		case *http2.PingFrame:
			a.pings++
		}
	}
	for len(stream) >= 5 && len(stream) >= 5+int(binary.BigEndian.Uint32(stream[1:])) {
		size := 5 + binary.BigEndian.Uint32(stream[1:])
		a.messages, stream = append(a.messages, stream[5:size]), stream[size:]
	}
	return a
}

// wantShown fails unless just this reason is shown, or none for allowed.
func (v *visit) wantShown(t *testing.T, want reason, enforced bool) {
	t.Helper()
	got := slices.DeleteFunc(v.Refusals(), func(r *slimcppb.GuardRefusals) bool { return r.GetExample() == "" })
	if want == allowed && len(got) == 0 {
		return
	}
	if len(got) != 1 || got[0].GetReason() != want || got[0].GetEnforced() != enforced || got[0].GetTenant() != "acme" {
		t.Errorf("the refusals are %v, want %v", got, want)
	}
}
