package cluster_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The leader has taken c out of Raft, and is about to bar its id, when c's request breaks.
func TestAReplicaThatHasLeftSaysSoWhateverBecameOfItsRequest(t *testing.T) {
	for name, fault := range map[string]func(*network){
		"the notice comes between two tries": func(n *network) {
			n.refuse("a", "c")
			n.reset("c")
			<-time.After(30 * time.Millisecond)
		},
		"the second try is refused, since it is no member any more": func(n *network) {
			n.reset("c")
			<-time.After(300 * time.Millisecond)
		},
		"the leader falls silent, and the next one finishes the removal": func(n *network) {
			time.AfterFunc(20*time.Second, n.freeze("a"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newEnsemble(t)
				e.formWatched(func(command *slimcppb.Command) {
					if command.GetRemoveReplica() != nil {
						fault(e.network)
					}
				})
				e.start("d", steady)
				e.join("d", "a")
				e.waitVoters("a", "b", "c", "d")
				e.waitRecorded("c")
				c, began := e.replicas["c"], time.Now()
				if err := c.Leave(t.Context(), nil); err != nil || time.Since(began) > 9*time.Second {
					t.Errorf("leave took %s: %v", time.Since(began), err)
				}
				waitDone(t, c)
				if !errors.Is(c.Err(), cluster.ErrRemoved) {
					t.Errorf("it stopped with %v", c.Err())
				}
			})
		})
	}
}

func TestAReplicaThatIsElectedWhileItLeavesHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c", "d")
		synctest.Sleep(time.Second)
		e.kill("a")
		if err := e.replicas["b"].Leave(t.Context(), nil); err != nil { // It is the one that stands early.
			t.Errorf("leave: %v", err)
		}
	})
}
