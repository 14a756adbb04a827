package siblings

import (
	"slices"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A sibling that has only lost its stream goes on offering the names of a link whose source has not ended it yet.
func TestAPresentSiblingMayOfferNamesOverARemovedLink(t *testing.T) {
	store, name := fsm.New(), instance("x", 1)
	apply := func(command *slimcppb.Command) {
		t.Helper()
		command.Schema, command.Generation, command.TimeUnixNanos = 1, 1, 1
		if err := store.Apply(store.View().Index()+1, 2, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0].Err; err != nil {
			t.Fatal(err)
		}
	}
	register := func(group string, counter uint64, external *string) *slimcppb.SessionName {
		session := &slimcppb.SessionName{ReplicaId: "cp-1", BootId: "boot", Counter: counter}
		apply(&slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{
			Session: session, Group: group, Node: "1", Details: []*slimcppb.ConnectionDetail{{Endpoint: "10.0.0.1:1", ExternalEndpoint: external}},
		}}})
		return session
	}
	link := func(a, b string) {
		topology := &slimcppb.Topology{Segments: []*slimcppb.Segment{{Name: "s", Links: []*slimcppb.Adjacency{{Group: a, Neighbors: []string{b}}}}}}
		apply(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: &slimcppb.FleetConfig{Topology: topology}}}})
	}
	apply(&slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.SchemaVersion}}})
	apply(&slimcppb.Command{Payload: &slimcppb.Command_LeaderStarted{LeaderStarted: &slimcppb.LeaderStarted{Term: 2, ReplicaId: "cp-1", BootId: "boot"}}})
	link("a", "b")
	sibling, host := register("a", 1, new("a.example:1")), register("b", 2, nil)
	accepted, _ := store.View().LinkBetween("a", "b")
	apply(&slimcppb.Command{Payload: &slimcppb.Command_ClaimLink{ClaimLink: &slimcppb.ClaimLink{Session: sibling, Sequence: 1, LinkId: accepted.ID, MessageId: "claim"}}})
	apply(&slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{
		Session: host, Sequence: 1, Changes: []*slimcppb.NameChange{{Name: name.Proto()}},
	}}})
	begun := &groupPoll{Store: store, group: "a", view: store.View(), skippedNames: map[fsm.Name]bool{}}
	if !begun.isUnchangedDuringPoll(name) {
		t.Error("a name at rest is not judged")
	}
	apply(&slimcppb.Command{Payload: &slimcppb.Command_ClaimLink{ClaimLink: &slimcppb.ClaimLink{Session: sibling, Sequence: 2, LinkId: accepted.ID, MessageId: "again"}}})
	if begun.isUnchangedDuringPoll(name) {
		t.Error("a name is judged although its link was made anew during the look")
	}
	other := instance("y", 1)
	for i, ended := range []bool{false, true} {
		begun.view, begun.skippedNames = store.View(), map[fsm.Name]bool{}
		apply(&slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{
			Session: host, Sequence: uint64(2 + i), Changes: []*slimcppb.NameChange{{Name: other.Proto(), Withdraw: ended}},
		}}})
		if begun.isUnchangedDuringPoll(other) || !begun.isUnchangedDuringPoll(name) {
			t.Errorf("ended: %t: the name that has changed during the look is judged, or the other is not", ended)
		}
	}
	link("b", "c")
	if begun.isUnchangedDuringPoll(name) {
		t.Error("a name is judged although it has left its gateway during the look")
	}
	apply(&slimcppb.Command{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{Session: sibling, Reason: slimcppb.LossReason_LOSS_REASON_ENDED}}})
	if links := slices.Collect(store.View().LinksOf("a/1")); len(links) != 1 || links[0].Live() || links[0].Gone {
		t.Fatalf("the sibling has the links %v", links)
	}
	if newGroupOffers("a").cannotOffer(store.View(), "a/1", name) {
		t.Error("the sibling's routes count as stale while its link may stand")
	}
}
