package channelids

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// announced returns a state in which each word is a node, and each of its letters an id of the name there.
func announced(t *testing.T, name fsm.Name, nodes string, at time.Time) *fsm.View {
	t.Helper()
	store := fsm.New()
	apply := func(command *slimcppb.Command) {
		view := store.View()
		command.Term, command.Schema, command.Generation = 1, view.ActiveSchema(), view.Generation()
		command.TimeUnixNanos = at.UnixNano()
		if err := store.Apply(view.Index()+1, 1, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0].Err; err != nil {
			t.Fatalf("%v: %v", command, err)
		}
	}
	cluster := &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.SchemaVersion}
	apply(&slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: cluster}})
	for i, ids := range strings.Fields(nodes) {
		node := fmt.Sprint("n", i)
		session := &slimcppb.SessionName{ReplicaId: "cp", BootId: node, Counter: 1}
		register := &slimcppb.RegisterNode{Session: session, Group: "a", Node: node}
		apply(&slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: register}})
		announce := &slimcppb.Announce{Session: session, Sequence: 1}
		for _, id := range ids {
			instance := name.Proto()
			instance.InstanceId = fmt.Appendf(nil, "%16c", id)
			announce.Changes = append(announce.Changes, &slimcppb.NameChange{Name: instance})
		}
		apply(&slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: announce}})
	}
	return store.View()
}

func TestIsChannel(t *testing.T) {
	name := fsm.Name{C0: "org", C1: "ns", C2: "app", ID: fsm.NoInstance}
	for what, test := range map[string]struct {
		nodes          string
		atFirst, later bool
	}{
		"a channel":                     {"AB AB", true, true},
		"a member that has half joined": {"AB AB A", true, false},
		"two ids on one node":           {"AB", false, false},
		"a service with one identity":   {"A A", false, false},
		"a service with two identities": {"A A B B", false, false},
		"only one id is shared":         {"AB AC", false, false},
	} {
		now := time.Now()
		count := CountOf(announced(t, name, test.nodes, now), name)
		atFirst, later := count.IsChannel(now), count.IsChannel(now.Add(UnpairedTimeout))
		if atFirst != test.atFirst || later != test.later {
			t.Errorf("%s: it is a channel at first: %t, and later: %t", what, atFirst, later)
		}
	}
}
