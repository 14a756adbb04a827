package watch_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/northbound/watch"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func follow(t *testing.T, w *world.World) *watch.History {
	t.Helper()
	history := watch.New(w.Store())
	go history.Run(t.Context())
	synctest.Wait()
	return history
}

func from(history *watch.History, view *fsm.View, kinds ...slimcppb.EventKind) *watch.Watcher {
	return history.Watch(view.Index(), view.Generation(), kinds...)
}

// drain returns the responses until there is a quiet second.
func drain(watcher *watch.Watcher) (responses []*slimcppb.WatchResponse, err error) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		response, err := watcher.Next(ctx)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			return responses, nil
		} else if err != nil {
			return responses, err
		}
		responses = append(responses, response)
	}
}

// cache holds the state of each object, as a client would.
type cache map[string]string

func list(view *fsm.View) cache {
	c := cache{}
	for node := range view.Nodes() {
		c[node.ID] = watch.NodeState(node)
	}
	for link := range view.Links() {
		c[link.ID] = link.Status.String()
	}
	for record := range view.Names() {
		c[record.Name.String()] = "ANNOUNCED"
	}
	return c
}

func (c cache) apply(responses ...*slimcppb.WatchResponse) cache {
	for _, response := range responses {
		for _, event := range response.GetEvents() {
			c[event.GetId()] = event.GetState()
			if event.GetState() == "REMOVED" || event.GetKind() == slimcppb.EventKind_EVENT_KIND_CLUSTER {
				delete(c, event.GetId())
			}
		}
	}
	return c
}

func TestListAndWatchGiveTheState(t *testing.T) {
	for seed := range uint64(5) {
		world.Run(t, world.Options{Seed: seed}, func(t *testing.T, w *world.World) {
			history, random := follow(t, w), rand.New(rand.NewPCG(seed, 1))
			nodes := []*simulator.Node{w.Join("a", "1"), w.Join("a", "2"), w.Join("b", "1"), w.Join("c", "1")}
			var lists []*fsm.View
			for step := range 60 {
				node, name := nodes[random.IntN(len(nodes))], world.Name(fmt.Sprint(step))
				switch random.IntN(6) {
				case 0:
					node.Kill()
				case 1, 2:
					_ = node.Start() // it may run
				case 3:
					<-time.After(time.Duration(random.IntN(8000)) * time.Millisecond)
				}
				// The name may come and go within one batch, with a list in between.
				node.Announce(name)
				<-time.After(5 * time.Millisecond)
				lists = append(lists, w.View())
				if random.IntN(3) > 0 {
					node.Withdraw(name)
				}
			}
			<-time.After(3 * time.Minute)
			for i, view := range lists {
				// A client with several lists watches from the first.
				responses, err := drain(from(history, lists[max(0, i-random.IntN(20))]))
				if got, want := list(view).apply(responses...), list(w.View()); err != nil || !maps.Equal(got, want) {
					t.Fatalf("seed %d, from index %d: %v\n%v, want\n%v", seed, view.Index(), err, got, want)
				}
			}
		})
	}
}

// flood announces long names, straight into the log.
func flood(w *world.World, round, names int) {
	session, _ := w.Record("a/1").CommandSession()
	announce := &slimcppb.Announce{Session: session.Name.Proto(), Sequence: session.Sequence + 1}
	for i := range names {
		long := strings.Repeat("x", 240)
		announce.Changes = append(announce.Changes, &slimcppb.NameChange{Name: world.Key(simulator.InstanceName(long, long, fmt.Sprint(long, round, i))).Proto()})
	}
	w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: announce}})
}

func TestWatchResumesAfterAnyResponse(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.Join("a", "1")
		history, start := follow(t, w), w.View()
		flood(w, 0, 300)
		responses, err := drain(from(history, start))
		if err != nil || len(responses) < 3 {
			t.Fatalf("%d responses: %v", len(responses), err)
		}
		for i, last := range responses {
			rest, err := drain(history.Watch(last.GetIndex(), last.GetGeneration()))
			if got := list(start).apply(responses[:i+1]...).apply(rest...); err != nil || !maps.Equal(got, list(w.View())) {
				t.Errorf("after response %d: %d objects, %v", i, len(got), err)
			}
			if proto.Size(last) > 66<<10 || i == len(responses)-1 && len(rest) > 0 {
				t.Errorf("response %d has %d bytes, and %d follow", i, proto.Size(last), len(rest))
			}
		}
	})
}

func TestWatchIsTooOld(t *testing.T) {
	floods := func(pause time.Duration) func(*world.World) {
		return func(w *world.World) {
			for round := range 19 {
				flood(w, round, 500)
				<-time.After(pause)
			}
		}
	}
	for name, happen := range map[string]func(*world.World){
		"many batches": floods(time.Second), "one large batch": floods(time.Nanosecond),
		"a restore": func(w *world.World) { w.Restore(w.Save()) },
	} {
		world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
			w.Join("a", "1")
			history := follow(t, w)
			slow := from(history, w.View())
			happen(w)
			<-time.After(time.Second)
			if _, err := drain(slow); !errors.Is(err, watch.ErrTooOld) {
				t.Errorf("%s: %v", name, err)
			}
			if _, err := drain(from(history, w.View())); err != nil {
				t.Errorf("%s, after a new list: %v", name, err)
			}
		})
	}
}

func TestEvents(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		history := follow(t, w)
		watcher := from(history, w.View(), slimcppb.EventKind_EVENT_KIND_NODE, slimcppb.EventKind_EVENT_KIND_CLUSTER)
		node := w.Join("a", "1")
		for _, step := range []func(){
			func() { node.Announce(world.Name("app")) }, func() { w.SetTopology(world.Segment("s", "a~b")) },
			func() { w.Resign(); w.Lead() }, node.Kill, func() {},
		} {
			<-time.After(20 * time.Second)
			step()
		}
		responses, _ := drain(watcher)
		var got []string
		for _, response := range responses {
			for _, event := range response.GetEvents() {
				got = append(got, event.GetId()+" "+event.GetState())
			}
		}
		if want := []string{"a/1 CONNECTED", "configuration CHANGED", "leader ELECTED", "a/1 DISCONNECTED", "a/1 DEPARTED"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
		if recent := history.Recent(); recent[len(recent)-1].GetState() != "CONNECTED" {
			t.Errorf("the oldest event is not the last: %v", recent)
		}
	})
}

func TestRefusedChangeIsNoEvent(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		watcher := from(follow(t, w), w.View())
		result, err := w.Replica().Propose(t.Context(), &slimcppb.Command{
			Caller:  &slimcppb.Caller{Action: "add link"},
			Payload: &slimcppb.Command_AddEdge{AddEdge: &slimcppb.AddEdge{Segment: "unknown", GroupA: "a", GroupB: "b"}},
		})
		if err != nil || result.Err == nil || len(w.View().History()) != 1 {
			t.Fatalf("no refusal is on record: %v, %v", result.Err, err)
		}
		if responses, err := drain(watcher); err != nil || len(responses) > 0 {
			t.Errorf("%v, %v", responses, err)
		}
	})
}

func lockOut(w *world.World, isHeldBack bool) {
	w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_NoteLockouts{NoteLockouts: &slimcppb.NoteLockouts{
		Lockouts: []*slimcppb.Lockout{{NodeId: "a/1", HeldBack: isHeldBack}},
	}}})
	<-time.After(time.Second)
}

func TestLockoutIsAnEventAgainOnlyIfItsStateChanges(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		history := follow(t, w)
		for _, isHeldBack := range []bool{true, true, false, false} {
			lockOut(w, isHeldBack)
		}
		events := slices.DeleteFunc(history.Recent(), func(event *slimcppb.Event) bool { return event.GetId() != "registration" })
		if len(events) != 2 || events[0].GetState() != "REFUSED" {
			t.Errorf("the events are %v, want a wait and a refusal", events)
		}
	})
}

func TestWatchProgressesOverEntriesWithoutEvents(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		watcher := from(follow(t, w), w.View())
		lockOut(w, false)
		lockOut(w, false)
		if _, err := drain(watcher); err != nil || watcher.Progress().GetIndex() != w.View().Index() {
			t.Errorf("the watch is at %v, want the index %d: %v", watcher.Progress(), w.View().Index(), err)
		}
	})
}

func TestSecondAnnouncerIsAnEvent(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.Join("a", "1").Announce(world.Name("app"))
		second := w.Join("b", "1")
		w.Converge()
		watcher := from(follow(t, w), w.View(), slimcppb.EventKind_EVENT_KIND_NAME)
		second.Announce(world.Name("app"))
		w.Converge()
		if responses, err := drain(watcher); err != nil || !strings.Contains(fmt.Sprint(responses), "by a/1, b/1") {
			t.Errorf("%v, %v", responses, err)
		}
	})
}
