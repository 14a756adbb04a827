package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// recordingTime is long enough for a leader to record in the state how far all logs reach.
const recordingTime = 12 * time.Second

// liveImage copies the data directory of a replica that runs, as a snapshot of its volume does.
func (e *ensemble) liveImage(name string) string {
	e.tb.Helper()
	synctest.Wait()
	return e.image(name)
}

// snapshotAll lets every replica start with what the state has recorded by now.
func (e *ensemble) snapshotAll() {
	e.tb.Helper()
	for _, replica := range e.replicas {
		snapshot(e.tb, replica)
	}
}

func TestAFormerLeaderThatHasLostEntriesIsFenced(t *testing.T) {
	for name, endLeader := range map[string]func(*ensemble){
		"right after the changes": func(e *ensemble) { e.kill("a") },
		"and its successor hands over": func(e *ensemble) {
			e.kill("a")
			synctest.Sleep(recordingTime)
			e.transfer(e.followers()[0])
		},
		"with all others": func(e *ensemble) {
			synctest.Sleep(recordingTime)
			for _, name := range []string{"b", "c", "a"} {
				e.kill(name)
			}
			e.start("b")
			waitReady(e.tb, e.start("c"))
			waitReady(e.tb, e.replicas["b"])
		},
	} {
		t.Run("it ends "+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newEnsemble(t)
				e.fencing = true
				e.form("a", "b", "c")
				e.transfer("a")
				eventually(t, "the state has a record of a", func() bool {
					_, ok := e.replicas["b"].View().Replica(e.replicas["a"].ReplicaID())
					return ok
				})
				image := e.liveImage("a")
				for i := range 5 {
					e.waitApplied(propose(t, e.replicas["a"], register(i)).Index)
				}
				endLeader(e)
				e.dirs["a"] = image
				a := e.start("a")
				eventually(t, "a is fenced", func() bool { return strings.Contains(a.Fenced(), "it has lost entries") })
				propose(t, e.replicas["b"], register(99))
			})
		})
	}
}

func TestReplicasThatAllGoBackElectALeader(t *testing.T) {
	// An order names the replica with the oldest image first. While the images are taken, a leads.
	for _, order := range []string{"a b c", "b a c", "b c a", "e d c b a"} {
		for _, withSnapshots := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, snapshots %t", order, withSnapshots), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					e, names := newEnsemble(t), strings.Fields(order)
					e.fencing = true
					e.form(names...)
					e.transfer("a")
					images := map[string]string{}
					for i, name := range names {
						propose(t, e.replicas["a"], register(i))
						synctest.Sleep(recordingTime)
						if withSnapshots {
							e.snapshotAll()
						}
						images[name] = e.liveImage(name)
					}
					for _, name := range names {
						e.kill(name)
					}
					e.dirs = images
					for _, name := range names {
						e.start(name)
					}
					synctest.Sleep(recordingTime)
					propose(t, e.replicas[e.leader()], register(99))
				})
			})
		}
	}
}

// The replica that is down has a change which only the outdated one had confirmed.
func TestARestartedReplicaIsNotElectedByAnOutdatedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, image := formWithImage(t, "b")
		e.transfer("a")
		synctest.Sleep(recordingTime)
		e.snapshotAll()
		e.kill("c")
		propose(t, e.replicas["a"], register(1))
		e.kill("a")
		e.kill("b")
		e.dirs["b"] = image
		setBoots(t, image, 100)
		b, c := e.start("b"), e.start("c")
		synctest.Sleep(recordingTime)
		if leads(b) || leads(c) {
			t.Fatal("a replica leads that lacks an acknowledged change")
		}
		e.start("a")
		eventually(t, "c has the change", func() bool { return hasNode(c.View(), 1) })
		eventually(t, "b is fenced", func() bool { return b.Fenced() != "" })
	})
}

func TestAFencedReplicaNamesTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, image := formWithImage(t, "b")
		e.loseEntries("b", image, true)
		b := e.start("b")
		eventually(t, "b is fenced", func() bool { return b.Fenced() != "" })
		for _, name := range []string{"a", "c"} {
			e.transfer(name)
			synctest.Sleep(recordingTime)
			if got := b.Status(t.Context()).LeaderID; got != e.replicas[name].ReplicaID() {
				t.Errorf("%s leads, and b names %q", name, got)
			}
			if said := memberOf(t, e.replicas[name].Status(t.Context()), b.ReplicaID()).Problem; !strings.HasPrefix(said, "it is fenced: ") {
				t.Errorf("%s says of b: %q", name, said)
			}
		}
		e.kill("c")
		eventually(t, "b says that nobody leads", func() bool { return b.Status(t.Context()).LeaderID == "" })
	})
}
