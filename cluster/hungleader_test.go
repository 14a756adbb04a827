package cluster_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
)

// hang makes the next write of a replica take a minute.
func (c slowCluster) hang(name string) { c.slow(name, 30*time.Second) }

func TestALeaderWhoseDiskHangsIsReplaced(t *testing.T) {
	for name, losesOrder := range map[string]bool{"at its order": false, "by the timeouts": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newSlowCluster(t)
				defer synctest.Sleep(time.Minute)
				c.hang("a")
				limit := 5500 * time.Millisecond
				if losesOrder {
					limit = 9 * time.Second
					time.AfterFunc(4900*time.Millisecond, func() { c.network.isolate("a", true) })
					time.AfterFunc(5200*time.Millisecond, func() { c.network.isolate("a", false) })
				}
				if !c.changesResume("b", limit) {
					t.Errorf("no change within %s", limit)
				}
				if waitDone(t, c.replicas["a"]); !errors.Is(c.replicas["a"].Err(), cluster.ErrStoreFailed) || cluster.RepairCause(c.replicas["a"].Err()) != nil {
					t.Errorf("a stops with %v", c.replicas["a"].Err())
				}
			})
		})
	}
}

func TestAHangAfterASlowWriteCostsTheOfficeAsSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		defer synctest.Sleep(time.Minute)
		c.slow("a", 1750*time.Millisecond)
		propose(t, c.replicas["a"], register(7))
		if c.hang("a"); !c.changesResume("b", 5500*time.Millisecond) {
			t.Error("no change within 5.5 s")
		}
	})
}

// The log takes writes meanwhile, so the replica goes on as a follower.
func TestAHangInAnotherFileCostsTheLeaderItsOffice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		defer synctest.Sleep(time.Minute)
		a := c.replicas["a"]
		go a.HangIn("committed", 30*time.Second)
		if synctest.Sleep(4900 * time.Millisecond); c.leader() != "a" {
			t.Error("it has lost its office early")
		}
		if synctest.Sleep(time.Second); c.leader() == "a" {
			t.Error("it still leads")
		}
		if synctest.Sleep(20 * time.Second); a.Err() != nil || !strings.Contains(a.DiskProblem(), "committed") {
			t.Errorf("it stops with %v, and says %q", a.Err(), a.DiskProblem())
		}
	})
}

func TestALeaderKeepsItsOfficeInALongWrite(t *testing.T) {
	for name, c := range map[string]struct {
		slow, dead string
		sync       time.Duration
	}{
		"all disks take 1.6 s, and the file grows": {slow: "abc", sync: 2400 * time.Millisecond},
		"nobody else could be elected":             {slow: "a", dead: "c", sync: 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newSlowCluster(t)
				if c.dead != "" {
					e.kill(c.dead)
					synctest.Sleep(2 * time.Second)
				}
				term := e.term("b")
				e.slow(c.slow, c.sync)
				stop := e.keepWriting("a")
				synctest.Sleep(30 * time.Second)
				e.slow("abc", 0)
				if stop(); e.term("b") != term {
					t.Errorf("%d elections", e.term("b")-term)
				}
			})
		})
	}
}

// Nobody else can be elected, so the leader goes on until it fails.
func TestAFailedLeaderSendsNoHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowCluster(t)
		defer synctest.Sleep(time.Minute)
		c.kill("c")
		synctest.Sleep(2 * time.Second)
		c.hang("a")
		waitDone(t, c.replicas["a"])
		if synctest.Sleep(3 * time.Second); time.Since(c.replicas["b"].Raft().LastContact()) < 2*time.Second {
			t.Error("b still hears a")
		}
	})
}
