package ledger_test

import (
	"slices"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/ledger"
)

func (r *rig) wantLacks(want bool, names ...string) {
	r.t.Helper()
	for _, text := range names {
		if name, _ := fsm.ParseName(wire(text)); r.LacksName(name) != want {
			r.t.Errorf("the node lacks %s: %t", text, !want)
		}
	}
}

func TestWhatTheNodeLacksIsKnownWhileTheLedgerIsStale(t *testing.T) {
	r := &rig{Ledger: ledger.New(), t: t}
	r.wantLacks(false, "any")
	r.answerList(r.askForList(), []string{"own", "room"}, []string{"far", "room", "ending"})
	list := r.askForList()
	r.withdraw("room")
	r.wantLacks(true, "new")
	r.answerList(list, []string{"own"}, []string{"room", "ending"})
	r.set(true, "room", "new")
	r.delete(true, "ending")
	r.wantLacks(false, "own", "new")
	r.wantLacks(true, "far", "ending")
	if r.recall(&slimcppb.RecallRequest{}) != nil {
		t.Error("a leader is told a guess")
	}
}

func TestLedgerKnowsOfPeers(t *testing.T) {
	l := ledger.New()
	for i, kind := range []controllerpb.ConnectionType{controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE, controllerpb.ConnectionType_CONNECTION_TYPE_PEER, 0} {
		list := &controllerpb.ConnectionListResponse{Entries: []*controllerpb.ConnectionEntry{{ConnectionType: kind}}}
		if l.ObserveAnswer(&message{Payload: &controllerpb.ControlMessage_ConnectionListResponse{ConnectionListResponse: list}}); l.HasPeers() != (i > 0) {
			t.Errorf("after chunk %d the node has peers: %t", i, l.HasPeers())
		}
	}
}

func TestLedgerFollowsPins(t *testing.T) {
	r := listed(t, []string{"room"}, []string{"room", "far"})
	plain, pinned := routes(new(link), "room"), routes(new(link), "room")
	pinned[0].Name.StrName.StrComponent_2 += fsm.PinSuffix
	obey := func(success bool, sets, deletes []*controllerpb.Route) {
		ack := &controllerpb.ConfigurationCommandAck{OriginalMessageId: r.command(&controllerpb.ConfigurationCommand{RoutesToSet: sets, RoutesToDelete: deletes})}
		for _, route := range slices.Concat(sets, deletes) {
			ack.RoutesStatus = append(ack.RoutesStatus, &controllerpb.RouteAck{Route: route, Success: success})
		}
		r.ObserveAnswer(&message{Payload: &controllerpb.ControlMessage_ConfigCommandAck{ConfigCommandAck: ack}})
	}
	obey(true, pinned, plain)
	obey(false, nil, plain) // A new leader tries this text first.
	r.wantRoutes("room", "far")
	obey(true, nil, pinned)
	r.wantRoutes("far")
	r.set(true, "room")
	if obey(false, pinned, plain); r.recall(&slimcppb.RecallRequest{}) != nil {
		t.Error("a pin that has failed raises no doubt")
	}
}
