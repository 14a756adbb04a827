package ledger_test

import (
	"testing"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/ledger"
)

func TestALedgerFollowsWhatTheNodeAcknowledges(t *testing.T) {
	r := listed(t, []string{"own"}, []string{"a", "b"})
	r.wantRoutes("a", "b")
	r.set(true, "c", "d")
	r.delete(true, "a")
	r.delete(false, "b")
	r.withdraw("own")
	r.wantRoutes("b", "c", "d")
	r.acknowledge(r.command(&controllerpb.ConfigurationCommand{ConnectionsToDelete: []string{link}}), true)
	r.wantRoutes()
}

func TestALedgerKnowsNothingBeforeAList(t *testing.T) {
	r := &rig{Ledger: ledger.New(), t: t}
	r.set(true, "a")
	if _, resumed := r.resume(); resumed || r.recall(&slimcppb.RecallRequest{}) != nil {
		t.Error("the ledger is believed")
	}
}

func TestOnlyAListTellsTheRoutesAfterAnUnclearEvent(t *testing.T) {
	setX := &controllerpb.ConfigurationCommand{RoutesToSet: routes(new(link), "x")}
	for name, event := range map[string]func(*rig){
		"the link has a new connection": func(r *rig) {
			list := &controllerpb.ConnectionListResponse{Entries: []*controllerpb.ConnectionEntry{{Id: 3, LinkId: new(link)}}}
			r.ObserveAnswer(&message{Payload: &controllerpb.ControlMessage_ConnectionListResponse{ConnectionListResponse: list}})
		},
		"a set fails":                         func(r *rig) { r.set(false, "x") },
		"a route is set twice":                func(r *rig) { r.set(true, "a") },
		"an unknown route is deleted":         func(r *rig) { r.delete(true, "x") },
		"an unknown route is not deleted":     func(r *rig) { r.delete(false, "x") },
		"a command is not answered":           func(r *rig) { r.command(setX) },
		"an answer lacks a route":             func(r *rig) { r.acknowledge(r.command(setX), true) },
		"an answer has no command":            func(r *rig) { r.acknowledge("unknown", true) },
		"a full state is sent":                func(r *rig) { r.acknowledge(r.command(&controllerpb.ConfigurationCommand{Reconcile: true}), true) },
		"another's name is withdrawn":         func(r *rig) { r.withdraw("x") },
		"an own, routed name is withdrawn":    func(r *rig) { r.withdraw("b") },
		"a list has a route twice":            func(r *rig) { r.set(false, "x"); r.answerList(r.askForList(), nil, []string{"a", "a"}) },
		"a link may have ended during a list": func(r *rig) { id := r.askForList(); r.withdraw("a"); r.answerList(id, nil, []string{"a"}) },
	} {
		t.Run(name, func(t *testing.T) {
			r := listed(t, []string{"b"}, []string{"a", "b"})
			event(r)
			if recalled := r.recall(&slimcppb.RecallRequest{}); recalled != nil {
				t.Errorf("the ledger recalls %v", recalled)
			}
			r.answerList(r.askForList(), nil, []string{"x"})
			r.wantRoutes("x")
		})
	}
}

func TestARecallTellsUnconfirmedAndRefusedRoutes(t *testing.T) {
	r := listed(t, nil, []string{"a", "b", "c", "d"})
	r.delete(false, "b", "d")
	r.delete(true, "d")
	asked := &slimcppb.RecallRequest{Names: [][]byte{[]byte(r.encoded("a")), []byte(r.encoded("x"))}}
	if told := r.recall(asked).GetTold(); len(told) != 1 || string(told[0].GetName()) != r.encoded("a") || told[0].GetRefused() {
		t.Errorf("of the unconfirmed names it tells %v", told)
	}
	refused := &slimcppb.RecallRequest{Refused: true}
	if told := r.recall(refused).GetTold(); len(told) != 1 || string(told[0].GetName()) != r.encoded("b") || !told[0].GetRefused() {
		t.Errorf("of the refused routes it tells %v", told)
	}
	r.answerList(r.askForList(), nil, nil)
	r.answerList(r.askForList(), nil, []string{"b"})
	if told := r.recall(refused).GetTold(); len(told) != 0 {
		t.Errorf("a refusal has outlived its route: %v", told)
	}
}

// A newer node may list something that ReadRouteListChunk does not understand.
func TestAListWithAnUnreadChunkIsNotBelieved(t *testing.T) {
	r := &rig{Ledger: ledger.New(), t: t}
	id := r.askForList()
	unread := &controllerpb.RouteListResponse{OriginalMessageId: id}
	r.ObserveAnswer(&message{Payload: &controllerpb.ControlMessage_RouteListResponse{RouteListResponse: unread}})
	r.answerList(id, []string{"own"}, []string{"a"})
	if _, resumed := r.resume("own"); resumed || r.recall(&slimcppb.RecallRequest{}) != nil {
		t.Error("a part of the list is taken for all of it")
	}
}
