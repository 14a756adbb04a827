package cluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// The logs are equal, and the slow replica comes first.
func TestATransferPrefersAFastDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		c.slow("b", 200*time.Millisecond)
		c.waitApplied(propose(t, c.replicas["a"], register(1)).Index)
		synctest.Sleep(time.Second)
		if to, err := c.replicas["a"].TransferLeadership(t.Context(), ""); err != nil || to != c.replicas["c"].ReplicaID() {
			t.Errorf("the leadership went to %q: %v", to, err)
		}
	})
}

// Under b, c would have no leader.
func TestATransferPrefersAVoterThatReachesAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnsemble(t)
		e.form("a", "b", "c", "d")
		e.transfer("a")
		e.network.separate("b", []string{"c"}, true)
		synctest.Sleep(30 * time.Second)
		if to, err := e.replicas["a"].TransferLeadership(t.Context(), ""); err != nil || to != e.replicas["d"].ReplicaID() {
			t.Errorf("the leadership went to %q: %v", to, err)
		}
	})
}

// Under b or c the other one would have no leader, and the majority would still need the slow disk.
func TestASlowLeaderStaysIfTheOthersAreCutApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		c.network.separate("b", []string{"c"}, true)
		synctest.Sleep(30 * time.Second)
		c.slow("a", 300*time.Millisecond)
		term := c.term("a")
		defer c.keepWriting("b")()
		if synctest.Sleep(30 * time.Second); c.term("a") != term {
			t.Errorf("%d elections", c.term("a")-term)
		}
	})
}

// The library ends a transfer only when the old leader has stored the new term.
func TestATransferFromASlowLeaderSucceeds(t *testing.T) {
	for _, sync := range []time.Duration{400 * time.Millisecond, 1500 * time.Millisecond} {
		t.Run(fmt.Sprint(sync), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newSlowCluster(t)
				c.slow("a", sync)
				c.waitApplied(propose(t, c.replicas["a"], register(1)).Index)
				if to, err := c.replicas["a"].TransferLeadership(t.Context(), "b"); err != nil || to != c.replicas["b"].ReplicaID() {
					t.Errorf("the leadership went to %q: %v", to, err)
				}
			})
		})
	}
}
