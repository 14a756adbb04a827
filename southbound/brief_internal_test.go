package southbound

import (
	"errors"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

func TestTrimmedEntriesAndConnectionsCountAgainstTheBoundOfAList(t *testing.T) {
	w := &answerWaiter{brief: &brief.Reader{Entries: maxAnswerEntries - 700}}
	chunk := &controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_RouteListResponse{RouteListResponse: &controllerpb.RouteListResponse{
		Entries: []*controllerpb.RouteEntry{{Connections: slices.Repeat([]*controllerpb.ConnectionEntry{{}}, 500)}},
	}}}
	if w.add(chunk) {
		t.Fatalf("the list ends early: %v", w.answer.Err)
	}
	if !w.add(chunk) || !errors.Is(w.answer.Err, ErrAnswerTooLarge) {
		t.Errorf("the list goes on: %v", w.answer.Err)
	}
}

func TestOnlyTheAnswerToABriefCallIsTrimmed(t *testing.T) {
	st := &stream{waiters: map[string]*answerWaiter{"whole": {}, "brief": {request: request{brief: brief.NewReader(nil, nil)}}}}
	for _, id := range []string{"whole", "brief", "unknown"} {
		encoded, _ := proto.Marshal(connectionsOfAPeer(id))
		if trimmed := (incomingMessage{stream: st}).Trim(encoded); slices.Equal(trimmed, encoded) == (id == "brief") {
			t.Errorf("%s: %q became %q", id, encoded, trimmed)
		}
	}
}

func connectionsOfAPeer(request string) *controllerpb.ControlMessage {
	return &controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_ConnectionListResponse{ConnectionListResponse: &controllerpb.ConnectionListResponse{
		OriginalMessageId: request, Entries: []*controllerpb.ConnectionEntry{{ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_PEER}},
	}}}
}

func TestConnectionsToPeersAreDroppedFromARegistration(t *testing.T) {
	request := &controllerpb.RegisterNodeRequest{Connections: []*controllerpb.ConnectionEntry{{LinkId: new("of a peer")}}}
	encoded, err := proto.Marshal(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_RegisterNodeRequest{RegisterNodeRequest: request}})
	if err != nil {
		t.Fatal(err)
	}
	if left := (firstMessage{store: fsm.New()}).Trim(encoded); string(left) != "\x42\x00" {
		t.Errorf("left is %q", left)
	}
}
