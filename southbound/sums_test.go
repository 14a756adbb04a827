package southbound_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/brief"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// summedList asks a sidecar for a digest. It answers with a route over a link, and with the sums unless
// they are nil.
func (r *rig) summedList(digest *slimcppb.DigestRequest, sums *slimcppb.RouteSums) (*slimcppb.SumRoutes, southbound.Answer) {
	n := r.open(true, note.Header, note.Continued)
	n.send(registerMessage(request("a", "n")))
	synctest.Wait()
	answers := r.call(southbound.Call{
		NodeID: "a/n", Session: r.session("a/n"), Term: 1, ListRoutes: true, Brief: true, Digest: digest, PeerSeed: 9,
	})
	asked := n.next()
	for asked.GetRouteListRequest() == nil {
		asked = n.next()
	}
	over := &controllerpb.ConnectionEntry{
		Id: 3, ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE, LinkId: new("link"),
	}
	list := &controllerpb.RouteListResponse{
		OriginalMessageId: asked.GetMessageId(), Done: true,
		Entries: []*controllerpb.RouteEntry{{Name: name("x").Wire(), Connections: []*controllerpb.ConnectionEntry{over}}},
	}
	if sums != nil {
		note.Attach(list, &slimcppb.SidecarNote{RouteSums: sums})
	}
	n.send(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_RouteListResponse{RouteListResponse: list}})
	return note.OfListMessage(asked.GetRouteListRequest()).GetSumRoutes(), <-answers
}

func TestSumsOfASidecarAreTakenWithWhatItLeftInTheList(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		sums := &slimcppb.RouteSums{
			Digest: &slimcppb.Digest{Connections: []uint64{3}, Sums: []uint64{4}}, Peers: &slimcppb.PeerSums{Offered: 5},
		}
		asked, answer := r.summedList(&slimcppb.DigestRequest{Seed: 7}, sums)
		if asked.GetDigest().GetSeed() != 7 || asked.GetPeerSeed() != 9 {
			t.Errorf("the sidecar is asked for %v", asked)
		}
		if !proto.Equal(&slimcppb.RouteSums{Digest: answer.Digest, Peers: answer.PeerSums}, sums) || len(answer.Routes) != 1 {
			t.Errorf("the answer is %+v", answer)
		}
	})
}

func TestSumsAreMadeByTheReplicaIfTheRequestIsTooLong(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		asked, answer := r.summedList(&slimcppb.DigestRequest{Seed: 7, Names: [][]byte{make([]byte, note.MaxListBytes)}}, nil)
		if sum, _ := brief.Sum(answer.Digest, 3); asked != nil || sum != brief.Hash(7, name("x").Key().Encoded(), "link") {
			t.Errorf("the sidecar is asked: %v; the answer is %+v", asked != nil, answer)
		}
	})
}

func TestSumsThatAreMissingOrTooManyFailTheCall(t *testing.T) {
	for what, sums := range map[string]*slimcppb.RouteSums{
		"missing":  nil,
		"too many": {Digest: &slimcppb.Digest{Connections: make([]uint64, 20_000)}},
		"too long": {Digest: &slimcppb.Digest{Sums: make([]uint64, note.MaxListBytes/8)}},
	} {
		run(t, func(t *testing.T, r *rig) {
			_, answer := r.summedList(&slimcppb.DigestRequest{}, sums)
			if !errors.Is(answer.Err, southbound.ErrAnswerTooLarge) || answer.Routes != nil {
				t.Errorf("%s: %d routes, and the error %v", what, len(answer.Routes), answer.Err)
			}
		})
	}
}

func TestANoteStandsForTheRoutesOfAnAcknowledgementOnlyIfItWasAskedFor(t *testing.T) {
	for _, short := range []bool{true, false} {
		run(t, func(t *testing.T, r *rig) {
			n := r.open(true, note.Header, note.Continued)
			n.send(registerMessage(request("a", "n")))
			synctest.Wait()
			command := push.AppendRoute(nil, push.RoutesToSet, name("x").Key(), "link")
			answers := r.call(southbound.Call{NodeID: "a/n", Session: r.session("a/n"), Term: 1, Encoded: command, Brief: short})
			asked := n.next()
			for len(asked.GetConfigCommand().GetRoutesToSet()) == 0 {
				asked = n.next()
			}
			ack := note.Attach(&controllerpb.ConfigurationCommandAck{OriginalMessageId: asked.GetMessageId()}, &slimcppb.SidecarNote{ShortAck: true})
			n.send(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_ConfigCommandAck{ConfigCommandAck: ack}})
			if answer := <-answers; note.Of(asked).GetShortAck() != short || answer.AllRoutesDone != short {
				t.Errorf("brief %t: the sidecar gets the note %v, and the answer is %+v", short, note.Of(asked), answer)
			}
		})
	}
}
