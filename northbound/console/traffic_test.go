package console_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound"
	"github.com/slim-cp/slim-cp/northbound/console"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// countedFleet has the hubs h and i, and the sites a and z. Only the sidecar of h counts.
type countedFleet struct {
	t   *testing.T
	api http.Handler
	// a and z are what that sidecar says of the sites.
	a, z *slimcppb.NeighbourTraffic
}

func newCountedFleet(t *testing.T, w *world.World) *countedFleet {
	w.SetTopology(world.Segment("s", "h~a", "h~z", "i~a", "i~z"))
	w.Join("h", "1")
	w.Join("i", "1")
	w.Join("a", "1", world.NoExternal)
	w.Join("z", "1", world.NoExternal)
	w.Converge()
	flow := func(messages float32) *slimcppb.Flow {
		return &slimcppb.Flow{MessagesPerSecond: messages, BytesPerSecond: 100 * messages}
	}
	f := &countedFleet{
		t: t,
		a: &slimcppb.NeighbourTraffic{Group: "a", Received: flow(20), Sent: flow(0.5)},
		z: &slimcppb.NeighbourTraffic{Group: "z", Received: flow(0), Sent: flow(9)},
	}
	report := func(session fsm.SessionName) *slimcppb.TrafficReport {
		if node, ok := w.View().SessionNode(session); !ok || node.Group != "h" {
			return nil
		}
		return &slimcppb.TrafficReport{Neighbours: []*slimcppb.NeighbourTraffic{f.a, f.z}}
	}
	f.api = console.NewAPI(northbound.NewService(northbound.Options{Reader: readerOf{w}, Traffic: report}), w.Store())
	return f
}

func (f *countedFleet) get(path string, answer any) {
	f.t.Helper()
	response := httptest.NewRecorder()
	f.api.ServeHTTP(response, httptest.NewRequest("GET", path, nil))
	if err := json.Unmarshal(response.Body.Bytes(), answer); err != nil {
		f.t.Fatalf("%s: %v: %s", path, err, response.Body)
	}
}

type flows []struct {
	Messages, Bytes        float64
	Congestion             string
	Waiting, Wait, Dropped int
}

func (all flows) String() string {
	if all == nil {
		return "unknown"
	}
	var texts []string
	for _, flow := range all {
		text := strings.TrimSpace(fmt.Sprintf("%v/%v %s", flow.Messages, flow.Bytes, flow.Congestion))
		if flow.Waiting+flow.Dropped > 0 {
			text += fmt.Sprintf(" %d for %d s, %d dropped", flow.Waiting, flow.Wait, flow.Dropped)
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, " and ")
}

// wantMap fails unless the map has each of some lines, which are about a group or a link.
func (f *countedFleet) wantMap(want ...string) {
	f.t.Helper()
	var answer struct {
		Groups []struct {
			Name, Stall string
			Health      int
			Hub         *struct{ Duty, Mark string }
		}
		Pairs   [][]int
		Traffic map[int]flows
	}
	f.get("/map", &answer)
	var got []string
	for _, g := range answer.Groups {
		got = append(got, strings.TrimSpace(fmt.Sprintf("%s: %d %v %s", g.Name, g.Health, g.Hub, g.Stall)))
	}
	for i, pair := range answer.Pairs {
		got = append(got, fmt.Sprintf("%s~%s: %v", answer.Groups[pair[0]].Name, answer.Groups[pair[1]].Name, answer.Traffic[i]))
	}
	for _, line := range want {
		if !slices.Contains(got, line) {
			f.t.Errorf("the map lacks %q: %q", line, got)
		}
	}
}

func TestMapHasTheHubsAndTheTraffic(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		newCountedFleet(t, w).wantMap(
			"a: 0 <nil>", "h: 0 &{carries }", "i: 0 &{spare }",
			"a~h: 20/2000 and 0.5/50", "h~z: 9/900 and 0/0", "a~i: unknown")
	})
}

func TestMapHasTheOutboxesAndTheirDrops(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		f := newCountedFleet(t, w)
		f.a.Sent.Outbox = &slimcppb.Outbox{Bytes: 500, WaitSeconds: 2}
		f.z.Sent.Outbox = &slimcppb.Outbox{Bytes: 70, RecentlyDropped: 4}
		f.wantMap("a: 0 <nil>", "z: 3 <nil> drops", "a~h: 20/2000 and 0.5/50 500 for 2 s, 0 dropped", "h~z: 9/900 0 for 0 s, 4 dropped and 0/0")
	})
}

func TestMapFollowsAStallWhileTheStateIsTheSame(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		f := newCountedFleet(t, w)
		w.Resign() // A leader would change the state now and then.
		<-time.After(time.Second)
		f.wantMap("z: 0 <nil>")
		view := w.View()

		f.z.Sent.Congestion = slimcppb.Congestion_CONGESTION_SATURATED
		<-time.After(time.Second)
		f.wantMap("z: 0 <nil>", "h~z: 9/900 saturated and 0/0")

		f.a.Received.Congestion = slimcppb.Congestion_CONGESTION_NOT_TAKEN
		<-time.After(time.Second)
		f.wantMap("z: 1 <nil> stalled", "a: 1 <nil> waits", "h~z: 9/900 stalled and 0/0", "a~h: 20/2000 stalled and 0.5/50")

		if w.View() != view {
			t.Error("the state has changed, so this test proves nothing")
		}
	})
}

func TestLinksHaveTheirTrafficFromTheFirstGroupAndBack(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		f := newCountedFleet(t, w)
		for path, want := range map[string]string{
			"/link?a=a&b=h": "20/2000 and 0.5/50", "/link?a=h&b=a": "0.5/50 and 20/2000", "/link?a=a&b=i": "unknown", "/link?a=a&b=z": "unknown",
		} {
			var answer struct{ Traffic flows }
			if f.get(path, &answer); answer.Traffic.String() != want {
				t.Errorf("%s: %v, want %s", path, answer.Traffic, want)
			}
		}
		for path, want := range map[string]string{
			"/links?group=z":       "[{z h 0/0 and 9/900} {z i unknown}]",
			"/links?sort=-traffic": "[{a h 20/2000 and 0.5/50} {h z 9/900 and 0/0} {a i unknown} {i z unknown}]",
		} {
			var answer struct {
				Rows []struct {
					A, B    string
					Traffic flows
				}
			}
			if f.get(path, &answer); fmt.Sprint(answer.Rows) != want {
				t.Errorf("%s: %v, want %s", path, answer.Rows, want)
			}
		}
	})
}
