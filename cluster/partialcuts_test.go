package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
)

// The calls of c to its leader are dropped without a word, and the leader's calls to c pass.
func TestAFollowerThatCannotCallItsLeaderKnowsNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		synctest.Sleep(recordingTime)
		c, cutAt := e.replicas["c"], time.Now()
		thaw := e.network.freezeLink("c", "a")
		synctest.Sleep(7 * time.Second)
		if known, since := c.LeaderKnown(); known || since.Before(cutAt.Add(-time.Second)) || since.After(cutAt.Add(time.Second)) {
			t.Errorf("it knows a leader: %t, since %s after the cut", known, since.Sub(cutAt))
		}
		if c.LeaderElsewhere(t.Context()) {
			t.Error("it would end the streams of nodes without sidecars")
		}
		thaw()
		synctest.Sleep(3 * time.Second)
		if known, _ := c.LeaderKnown(); !known {
			t.Error("it knows no leader after the cut")
		}
	})
}

func TestTheStatusNamesTheReplicasThatCannotConnect(t *testing.T) {
	for name, shape := range map[string]struct{ replicas, cuts string }{
		"a chain with the leader at its end":    {"a b c", "ac"},
		"a chain with the leader in its middle": {"a b c", "bc"},
		"a star around the leader":              {"a b c d e", "bc bd be cd ce de"},
		"a star around a follower":              {"a b c d e", "ac ad ae cd ce de"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e, names := newEnsemble(t), strings.Fields(shape.replicas)
				e.form(names...)
				cuts := strings.Fields(shape.cuts)
				for _, cut := range cuts {
					e.network.separate(cut[:1], []string{cut[1:]}, true)
				}
				synctest.Sleep(20 * time.Second)
				for _, asked := range names {
					status := e.replicas[asked].Status(t.Context())
					says := func(of, other string) bool {
						problem, _, _ := strings.Cut(memberOf(t, status, e.replicas[of].ReplicaID()).Problem, "; it runs")
						_, rest, _ := strings.Cut(memberOf(t, status, e.replicas[of].ReplicaID()).Problem, "reaches it")
						return strings.Contains(problem+rest, e.replicas[other].ReplicaID())
					}
					reaches := func(other string) bool {
						return !slices.Contains(cuts, asked+other) && !slices.Contains(cuts, other+asked)
					}
					for i, one := range names {
						for _, other := range names[i+1:] {
							// The asked replica cannot know of a pair of which it reaches neither.
							want := slices.Contains(cuts, one+other) && (reaches(one) || reaches(other))
							if got := says(one, other) || says(other, one); got != want {
								t.Errorf("%s names the pair %s%s: %t\n%s", asked, one, other, got, problemsOf(status))
							}
						}
					}
				}
			})
		})
	}
}

func problemsOf(status cluster.Status) (problems string) {
	for _, member := range status.Members {
		problems += fmt.Sprintf("%s: %s\n", member.ReplicaID, member.Problem)
	}
	return problems
}

func TestTheStatusNamesNoPairForADeadReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c")
		synctest.Sleep(recordingTime)
		id := e.replicas["c"].ReplicaID()
		e.kill("c")
		for range 40 {
			synctest.Sleep(300 * time.Millisecond)
			if problem := memberOf(t, e.replicas["a"].Status(t.Context()), id).Problem; strings.Contains(problem, ";") {
				t.Fatalf("the status says: %s", problem)
			}
		}
	})
}
