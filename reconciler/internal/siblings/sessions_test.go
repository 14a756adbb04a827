package siblings

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// heldGroup is the group a of a large fleet. Its nodes 1 and 2 have sidecars.
type heldGroup struct {
	t        *testing.T
	watcher  *Watcher
	sessions uint64
}

func newEmptyGroup(t *testing.T, period time.Duration) *heldGroup {
	g := &heldGroup{t: t, watcher: New(Options{Store: fsm.New(), SweepPeriod: period})}
	t.Cleanup(g.watcher.dueGroups.ShutDown)
	g.apply(&slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.SchemaVersion}}})
	return g
}

func newSidecarGroup(t *testing.T) *heldGroup {
	g := newEmptyGroup(t, time.Hour)
	g.register("1", false)
	g.register("2", false)
	if !g.isLookedAt() {
		t.Fatal("a new group is not looked at")
	}
	return g
}

func (g *heldGroup) apply(command *slimcppb.Command) {
	g.t.Helper()
	store := g.watcher.options.Store
	command.Schema, command.Generation, command.TimeUnixNanos = 1, 1, time.Now().UnixNano()
	if err := store.Apply(store.View().Index()+1, 2, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0].Err; err != nil {
		g.t.Fatal(err)
	}
	g.watcher.Follow(fsm.Changes{Nodes: []string{"a/1", "a/2", "a/3"}}, store.View())
}

func (g *heldGroup) lastSession() *slimcppb.SessionName {
	return &slimcppb.SessionName{ReplicaId: "cp-1", BootId: "boot", Counter: g.sessions}
}

func (g *heldGroup) register(node string, continued bool) {
	g.sessions++
	g.apply(&slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{
		Session: g.lastSession(), Group: "a", Node: node, Held: true, Continued: continued,
	}}})
}

// cutOff ends the stream of node 2.
func (g *heldGroup) cutOff() {
	g.apply(&slimcppb.Command{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{
		Session: g.lastSession(), Reason: slimcppb.LossReason_LOSS_REASON_ENDED,
	}}})
}

// isLookedAt waits until the group has come to rest, and reports whether a look begins then.
func (g *heldGroup) isLookedAt() bool {
	<-time.After(longestWait)
	_, _, begun := g.watcher.beginPoll("a")
	return begun
}

func TestASidecarThatOnlyMovesCausesNoPoll(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*heldGroup)
		want  bool
	}{
		"it moves":                  {func(g *heldGroup) { g.register("2", true) }, false},
		"it returns in time":        {func(g *heldGroup) { g.cutOff(); g.register("2", true) }, false},
		"it stays cut off":          {(*heldGroup).cutOff, true},
		"it returns after the look": {func(g *heldGroup) { g.cutOff(); g.isLookedAt(); g.register("2", true) }, true},
		"its node has restarted":    {func(g *heldGroup) { g.cutOff(); g.register("2", false) }, true},
		"it moves as a node comes":  {func(g *heldGroup) { g.cutOff(); g.register("3", false); g.register("2", true) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newSidecarGroup(t)
				c.event(g)
				if got := g.isLookedAt(); got != c.want {
					t.Errorf("the group is looked at: %t", got)
				}
			})
		})
	}
}

// Its first list is left to its driver in a large fleet. Without sweeps every fleet of few nodes counts as small.
func TestLoneNodeIsPolledIfItsListHasAPeer(t *testing.T) {
	for name, period := range map[string]time.Duration{"sweeps": time.Hour, "no sweeps": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newEmptyGroup(t, period)
				g.register("1", false)
				if got, isSmall := g.isLookedAt(), period == 0; got != isSmall {
					t.Errorf("the node is looked at before its first list: %t", got)
				}
				g.watcher.OnRoutesListed("a/1", &slimcppb.PeerSums{Offered: 1}, nil)
				if g.isLookedAt() {
					t.Error("a node without routes to peers is looked at")
				}
				g.watcher.OnRoutesListed("a/1", &slimcppb.PeerSums{Offered: 1, Heard: map[uint64]uint64{1: 1}}, nil)
				if !g.isLookedAt() {
					t.Error("a node with a route to a peer is not looked at")
				}
			})
		})
	}
}
