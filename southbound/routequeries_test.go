package southbound_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/note"
)

func TestRouteQueriesOfEachSidecarAreBoundedInSizeAndRate(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		var passed atomic.Int64
		r.service.Observe(&southbound.Hooks{RouteQueries: func(string, fsm.SessionName, []*slimcppb.RouteQuery) { passed.Add(1) }})
		flood := func(n *node, nameBytes int, want int64) {
			t.Helper()
			asked := &slimcppb.RouteQueries{Queries: []*slimcppb.RouteQuery{{Name: make([]byte, nameBytes)}}}
			for range 20 {
				n.send(note.NewAckMessage(&slimcppb.SidecarNote{RouteQueries: asked}))
			}
			synctest.Wait()
			if got := passed.Swap(0); got != want {
				t.Errorf("%d notes are passed on, want %d", got, want)
			}
		}
		const longestName = note.MaxQueryBytes - 8 // Two tags and two lengths fill the note.
		a, b := r.reporting("a", nil), r.reporting("b", nil)
		flood(a, longestName+1, 0)
		flood(a, longestName, 16)
		flood(b, longestName, 16)
		<-time.After(time.Second / 2)
		flood(a, longestName, 8)
	})
}
