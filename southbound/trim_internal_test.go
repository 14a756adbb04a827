package southbound

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// encodedList has an entry for each pair of connection types. One is of peers alone.
func encodedList(tb testing.TB) []byte {
	list := &controllerpb.RouteListResponse{OriginalMessageId: "request", Done: true}
	for i := range controllerpb.ConnectionType(16) {
		list.Entries = append(list.Entries, &controllerpb.RouteEntry{
			Name: fsm.Name{C0: i.String()}.Wire(), Connections: []*controllerpb.ConnectionEntry{{Id: 2, ConnectionType: i / 4}, {ConnectionType: i % 4}},
		})
	}
	encoded, err := proto.Marshal(&controllerpb.ControlMessage{MessageId: "1", Payload: &controllerpb.ControlMessage_RouteListResponse{RouteListResponse: list}})
	if err != nil {
		tb.Fatal(err)
	}
	return encoded
}

func TestTrimIsForBriefListsOnly(t *testing.T) {
	for brief, want := range map[bool]int{false: 16, true: 15} {
		w, encoded := &waiter{request: request{brief: brief}}, encodedList(t)
		m := incoming{&controllerpb.ControlMessage{}, &stream{waiters: map[string]*waiter{"request": w}}}
		if err := proto.Unmarshal(m.Trim(encoded), m); err != nil || len(m.GetRouteListResponse().GetEntries()) != want {
			t.Errorf("brief %v: %v, %v", brief, m, err)
		}
		if w.add(m.ControlMessage); w.entries != 16 {
			t.Errorf("brief %v: %d entries count against the bound", brief, w.entries)
		}
	}
}

// Whatever decodes gives the same brief answer when it was trimmed first.
func FuzzTrim(f *testing.F) {
	f.Add(encodedList(f))
	f.Add(append(encodedList(f), "\x0a\x012"...)) // the id of the message follows the list
	f.Add(slices.Concat(encodedList(f), encodedList(f)))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		trimmed, id, left := withoutPeerEntries(encoded)
		var want, got controllerpb.ControlMessage
		if left == 0 || proto.Unmarshal(encoded, &want) != nil {
			return
		}
		if err := proto.Unmarshal(trimmed, &got); err != nil {
			t.Fatal(err)
		}
		for _, list := range []*controllerpb.RouteListResponse{want.GetRouteListResponse(), got.GetRouteListResponse()} {
			w := waiter{request: request{brief: true}}
			w.addRoutes(list.Entries)
			list.Entries = w.answer.Routes
		}
		if !proto.Equal(&want, &got) || id != want.GetRouteListResponse().GetOriginalMessageId() {
			t.Errorf("request %q: %v, want %v", id, &got, &want)
		}
	})
}

func TestTrimLeavesAListThatNobodyWaitsFor(t *testing.T) {
	m, encoded := incoming{&controllerpb.ControlMessage{}, &stream{}}, encodedList(t)
	if !slices.Equal(m.Trim(encoded), encoded) {
		t.Error("the list has changed")
	}
}
