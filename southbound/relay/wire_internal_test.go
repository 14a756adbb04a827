package relay

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

func TestBriefCallsAndAnswersPassUnchanged(t *testing.T) {
	for _, call := range []southbound.Call{
		{Encoded: []byte("not decoded"), Brief: true},
		{Encoded: []byte("a full state"), RouteAcks: 3},
		{ListRoutes: true, Brief: true, Digest: &slimcppb.DigestRequest{Seed: 1}, PeerSeed: 2},
	} {
		if message, err := callToProto(call); err != nil || !reflect.DeepEqual(callFromProto(message), call) {
			t.Errorf("%+v travels as %v: %v", call, message, err)
		}
	}
	answer := southbound.Answer{AllRoutesDone: true, Digest: &slimcppb.Digest{}, PeerSums: &slimcppb.PeerSums{Offered: 3}}
	if got := answerFromProto(answerToProto(answer, 1)); !reflect.DeepEqual(got, answer) {
		t.Errorf("the answer arrives as %+v", got)
	}
}

// Chunks that pass the bound on decoded memory one by one may fail it together. The leader
// would end the attachment, and with it the calls to all nodes of this replica.
func TestAnAnswerThatTheLeaderWouldRefuseFailsAlone(t *testing.T) {
	u := newUplink(t.Context(), nil, "leader")
	u.queueAnswer(answerToProto(southbound.Answer{Connections: slices.Repeat([]*controllerpb.ConnectionEntry{{}}, 1000)}, 7))
	if sent, _ := u.answers.take(); sent.GetCallId() != 7 || !errors.Is(answerFromProto(sent).Err, southbound.ErrAnswerTooLarge) {
		t.Errorf("sent are %d connections and %v", len(sent.GetConnections()), sent.GetError())
	}
}
