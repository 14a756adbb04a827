package reconciler

import (
	"slices"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// No replica remembers a name that the state itself has kept out (protocol A12).
func TestNewLeaderReadsAFullNodeWhenThereIsCapacity(t *testing.T) {
	store := fsm.New()
	apply := func(command *slimcppb.Command) {
		t.Helper()
		command.Schema, command.Generation, command.Term = store.View().ActiveSchema(), 1, 1
		if err := store.Apply(store.View().Index()+1, 1, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0].Err; err != nil {
			t.Fatalf("%v: %v", command, err)
		}
	}
	limit := func(names uint32) {
		config := &slimcppb.FleetConfig{Limits: &slimcppb.Limits{NamesPerNode: names}}
		apply(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: config}}})
	}
	apply(&slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "test", ActiveSchema: fsm.SchemaVersion}}})
	apply(&slimcppb.Command{Payload: &slimcppb.Command_LeaderStarted{LeaderStarted: &slimcppb.LeaderStarted{Term: 1, ReplicaId: "r1", BootId: "b1"}}})
	limit(1)
	session := &slimcppb.SessionName{ReplicaId: "r1", BootId: "b1", Counter: 1}
	apply(&slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{Session: session, Group: "a", Node: "n"}}})
	changes := []*slimcppb.NameChange{{Name: &slimcppb.Name{Component0: "org", Component1: "ns", Component2: "app"}}}
	apply(&slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{Session: session, Sequence: 1, Changes: changes}}})

	queue := &overLimitQueue{scheduleCapacityCheck: func() {}, refusedByNode: map[string]refusedNames{}}
	queue.follow(fsm.Changes{All: true}, store.View())
	if read := queue.popNodesThatFit(store.View()); len(read) > 0 {
		t.Errorf("without room, %q are read", read)
	}
	limit(2)
	if read := queue.popNodesThatFit(store.View()); !slices.Equal(read, []string{"a/n"}) {
		t.Errorf("with room, %q are read", read)
	}
}
