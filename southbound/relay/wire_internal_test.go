package relay

import (
	"reflect"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

func TestBriefCallsAndAnswersPassUnchanged(t *testing.T) {
	for _, call := range []southbound.Call{
		{Encoded: []byte("not decoded"), Brief: true},
		{ListRoutes: true, Brief: true, Digest: &slimcppb.DigestRequest{Seed: 1}},
	} {
		if message, err := callToProto(call); err != nil || !reflect.DeepEqual(callFromProto(message), call) {
			t.Errorf("%+v travels as %v: %v", call, message, err)
		}
	}
	answer := southbound.Answer{AllRoutesDone: true, Digest: &slimcppb.Digest{}}
	if got := answerFromProto(answerToProto(answer, 1)); !reflect.DeepEqual(got, answer) {
		t.Errorf("the answer arrives as %+v", got)
	}
}
