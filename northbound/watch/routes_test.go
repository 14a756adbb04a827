package watch_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	"github.com/slim-cp/slim-cp/northbound/watch"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/world"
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
			if step == "the first hub joins last" { // A new hub's links come up one by one, so some routes may move first.
				got = slices.DeleteFunc(got, func(event string) bool { return event == "MOVED partly from b to a" })
			}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: %q, %v, want %q", step, got, err, want)
			}
		}
		w.SetTopology(world.Segment("s", "a~*", "b~*"))
		spare := w.Join("b", "n", world.WithSidecar)
		for _, site := range []string{"x", "y", "z"} {
			w.Join(site, "n", world.WithSidecar, world.NoExternal).Announce(world.Name(site))
		}
		expect("the fleet starts")
		active := w.Join("a", "n", world.WithSidecar)
		expect("the first hub joins last", "MOVED from b to a")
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

func TestEventsDescribeEachKindOfMove(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		for _, group := range []string{"x", "y", "z"} {
			w.Join(group, "n")
		}
		w.Converge()
		var mu sync.Mutex
		current, hubsByRevision := []string{"a"}, map[uint64][]string{w.View().TreesRevision(): {"a"}}
		history := watch.New(w.Store())
		history.ReportMoves(func(view *fsm.View) []string {
			mu.Lock()
			defer mu.Unlock()
			if _, known := hubsByRevision[view.TreesRevision()]; !known {
				hubsByRevision[view.TreesRevision()] = current
			}
			return hubsByRevision[view.TreesRevision()]
		})
		go history.Run(t.Context())
		synctest.Wait()
		watcher := from(history, w.View(), slimcppb.EventKind_EVENT_KIND_CLUSTER)
		for i, step := range []struct{ hubs, want string }{
			{"a b", "partly from a to b"}, {"a", "from b back to a"}, {"", ""}, {"b", "from a to b"},
			{"a b", "partly from b back to a"}, {"b", "from a to b"}, {"a b", "partly from b back to a"}, {"a", "from b back to a"},
			{"b", "from a to b"},
			{"a c", "from b to a, c"}, {"d", "from a, c to d"}, {"a", "from d back to a"}, {"c", "from a to c"}, // A return forgets c.
		} {
			mu.Lock()
			current = strings.Fields(step.hubs)
			mu.Unlock()
			w.SetTopology(world.Segment("s", []string{"x~*", "y~*"}[i%2])) // This changes the paths, so the history asks for the hubs.
			w.Converge()
			responses, err := drain(watcher)
			got := ""
			for _, response := range responses {
				for _, event := range response.GetEvents() {
					if event.GetId() == "routes" {
						got += event.GetDetail()
					}
				}
			}
			if err != nil || got != step.want {
				t.Errorf("paths pass %q: the events say %q, %v, want %q", step.hubs, got, err, step.want)
			}
		}
	})
}

func TestNoEventCallsAHubWithoutPowerCutOff(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.SetTopology(world.Segment("s", "a~*", "b~*"))
		hub := w.Join("a", "n", world.WithSidecar)
		w.Join("b", "n", world.WithSidecar)
		w.Join("x", "n", world.WithSidecar, world.NoExternal)
		w.Join("y", "n", world.WithSidecar, world.NoExternal)
		w.Converge()
		history := follow(t, w)
		w.PowerOff(hub)
		<-time.After(time.Minute)
		disconnected := false
		for _, event := range history.Recent() {
			if event.GetId() != "a/n" {
				continue
			}
			disconnected = disconnected || event.GetState() == "DISCONNECTED"
			if strings.Contains(event.GetDetail(), "cut off") {
				t.Errorf("an event says %q", event.GetDetail())
			}
		}
		if !disconnected {
			t.Error("no event says that the hub is disconnected")
		}
	})
}
