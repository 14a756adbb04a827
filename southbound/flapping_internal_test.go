package southbound

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// Time pays what a node has proposed, so that one that has flapped is not slowed for
// good.
func TestTimePaysForFlapping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlapLimiter()
		wait := func(when string, want time.Duration) {
			t.Helper()
			if got := f.delay(); got != want {
				t.Errorf("%s: nothing is proposed for %s, want %s", when, got, want)
			}
		}
		f.charge(flapBurstBytes)
		wait("within the allowance", 0)
		f.charge(4 * flapBytesPerSecond)
		wait("beyond it", 4*time.Second)
		bubble.Pass(3 * time.Second)
		wait("3 s later", time.Second)
		bubble.Pass(time.Hour)
		f.charge(flapBurstBytes)
		wait("an hour later", 0)
		f.charge(2*flapBurstBytes + flapBytesPerSecond)
		wait("after more than a burst at once", 65*time.Second)
	})
}

// Nodes are remembered as long as they owe something, and no more than there is room
// for.
func TestFlappingNodesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f flapLimiters
		visit := func(id string, bytes int) {
			f.acquire(id).charge(bytes)
			f.release(id)
		}
		visit("none", 0)
		visit("some", flapBytesPerSecond)
		if len(f.nodes) != 1 {
			t.Errorf("%d nodes are remembered, one owes something", len(f.nodes))
		}
		staying := f.acquire("staying")
		staying.charge(flapBurstBytes)
		for i := range 2*maxFlappingNodes + 1 {
			visit(fmt.Sprint(i), flapBytesPerSecond)
			if len(f.nodes) > maxFlappingNodes+1 || f.nodesWithoutStream != len(f.nodes)-1 {
				t.Fatalf("%d nodes are remembered, %d without a stream", len(f.nodes), f.nodesWithoutStream)
			}
		}
		if f.acquire("staying") != staying {
			t.Error("a node with a stream is forgotten")
		}
		bubble.Pass(time.Minute)
		f.release("staying")
		f.release("staying")
		if _, ok := f.nodes["staying"]; ok {
			t.Error("a node that owes nothing is remembered")
		}
	})
}
