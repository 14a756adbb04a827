package southbound

import (
	"errors"
	"slices"
	"testing"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

func TestTrimmedEntriesAndConnectionsCountAgainstTheBoundOfAList(t *testing.T) {
	w := &waiter{request: request{brief: &brief.Reader{Entries: maxAnswerEntries - 700}}}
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
