package watch_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/internal/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/world"
	"github.com/slim-cp/slim-cp/watch"
)

func TestRoutesThatMoveBetweenHubsAreEvents(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		history := watch.New(w.Store())
		history.ReportMoves(diagnose.HubsOnPaths)
		go history.Run(t.Context())
		synctest.Wait()
		watcher := from(history, w.View(), slimcppb.EventKind_EVENT_KIND_CLUSTER)
		expect := func(step string, want ...string) {
			t.Helper()
			<-time.After(3 * time.Minute)
			responses, err := drain(watcher)
			var got []string
			for _, response := range responses {
				for _, event := range response.GetEvents() {
					if event.GetId() != "routes" {
						continue
					}
					got = append(got, event.GetState()+" "+event.GetDetail())
					if !slices.Equal(event.GetGroups(), []string{"a", "b"}) {
						t.Errorf("%s: the event concerns %q", step, event.GetGroups())
					}
				}
			}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: %q, %v, want %q", step, got, err, want)
			}
		}
		w.SetTopology(world.Segment("s", "a~*", "b~*"))
		active, spare := w.Join("a", "n", world.WithSidecar), w.Join("b", "n", world.WithSidecar)
		for _, site := range []string{"x", "y", "z"} {
			w.Join(site, "n", world.WithSidecar, world.NoExternal).Announce(world.Name(site))
		}
		expect("the fleet starts")
		spare.Kill()
		expect("the spare hub dies")
		w.Start(spare)
		expect("the spare hub returns")
		for range 2 {
			active.Kill()
			expect("the active hub dies", "MOVED from a to b")
			w.Start(active)
			expect("the active hub returns", "MOVED from b back to a")
		}
	})
}
