package console_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound"
	"github.com/slim-cp/slim-cp/northbound/console"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

func get[T any](t *testing.T, w *world.World, path string) (answer T) {
	t.Helper()
	response := httptest.NewRecorder()
	console.NewAPI(nil, w.Store()).ServeHTTP(response, httptest.NewRequest("GET", path, nil))
	if err := json.Unmarshal(response.Body.Bytes(), &answer); err != nil {
		t.Fatalf("%s: %v: %s", path, err, response.Body)
	}
	return answer
}

type page struct {
	Rows   []map[string]any
	Total  int
	States map[string]int
}

// cells returns some cells of each row.
func (p page) cells(keys ...string) (rows []string) {
	for _, row := range p.Rows {
		var cells []string
		for _, key := range keys {
			cells = append(cells, fmt.Sprint(row[key]))
		}
		rows = append(rows, strings.Join(cells, " "))
	}
	return rows
}

func TestRefusalsShowInEveryTable(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		only := &slimcppb.GroupList{Groups: []string{"a"}}
		w.SetRules(&slimcppb.NameRule{Match: "org/ns/*", Announce: only}, &slimcppb.NameRule{Match: "other/*/*"})
		a, b := w.Join("a", "1"), w.Join("b", "1")
		a.Announce(world.Name("own"))
		a.Announce(world.Name("shared"))
		b.Announce(world.Name("shared"))
		b.Announce(world.Name("taken"))
		w.Eventually("all is announced", time.Minute, func() error {
			if total := get[page](t, w, "/instances").Total; total != 4 {
				return fmt.Errorf("%d announcements", total)
			}
			return nil
		})
		for path, want := range map[string][2]string{
			"/names":                        {"state count", "REFUSED 1, PARTLY_REFUSED 2, ANNOUNCED 1"},
			"/rules":                        {"rule mode names refused", "org/ns/* ENFORCED 3 2, other/*/* ENFORCED 0 0"},
			"/instances?name=org/ns/shared": {"node state", "b/1 REFUSED, a/1 ANNOUNCED"},
		} {
			if got := strings.Join(get[page](t, w, path).cells(strings.Fields(want[0])...), ", "); got != want[1] {
				t.Errorf("%s: %s, want %s", path, got, want[1])
			}
		}
	})
}

func TestUnknownThingsGetTheNearestMatch(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		name := world.Name("billing")
		w.Join("berlin", "gateway").Announce(name)
		w.Converge()
		for path, want := range map[string]string{
			"/group?group=brelin": "{group berlin}", "/group?group=tokyo": "{group }", "/group": "{group }",
			"/node?node=gateway": "{node berlin/gateway}", "/link?a=berlin&b=berlim": "{group berlin}",
			"/name?name=org/ns/biling": "{name org/ns/billing}", "/name?name=org/ns/billing/1": "{name org/ns/billing}",
			"/name?name=org/ns/billing": "{ }", "/name?name=" + world.Key(name).String(): "{ }", "/group?group=berlin": "{ }",
		} {
			if got := fmt.Sprint(get[struct{ Kind, Nearest string }](t, w, path)); got != want {
				t.Errorf("%s: %s, want %s", path, got, want)
			}
		}
	})
}

func TestNameIsLostWithACrashedNodeForATime(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		name, node := world.Name("billing"), w.Join("berlin", "gateway", world.WithSidecar)
		expectLostWith := func(want string) {
			t.Helper()
			if got := get[struct{ LostWith string }](t, w, "/name?name=org/ns/billing").LostWith; got != want {
				t.Errorf("the name is lost with %q, want %q", got, want)
			}
		}
		node.Announce(name)
		w.Converge()
		node.Kill()
		node.Withdraw(name)
		w.Start(node)
		bubble.Pass(20 * time.Second)
		expectLostWith("berlin/gateway")
		bubble.Pass(fsm.LossRiskPeriod)
		expectLostWith("")
		node.Announce(name)
		w.Converge()
		node.Kill()
		node.Withdraw(name)
		w.Start(node)
		bubble.Pass(20 * time.Second)
		w.Isolate(node, true)
		bubble.Pass(time.Minute)
		expectLostWith("") // Its application may have returned.
	})
}

func TestSearch(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		node := w.Join("Berlin", "1")
		w.Join("lima", "1")
		w.Join("rome", "1")
		for i := range 201 {
			node.Announce(world.Name(fmt.Sprintf("app-%03d", i)))
		}
		w.Converge()
		for path, want := range map[string]string{
			"/names": "50 201", "/names?page=5": "1 201", "/names?page=99999": "1 201", "/names?page=-1": "50 201", "/names?page=x&sort=x": "50 201",
			"/names?q=APP-2": "1 1", "/names?q=nodes": "0 0", "/names?group=lima": "0 0", "/names?node=Berlin/1": "50 201",
			"/routes": "50 402", "/routes?q=app-007": "2 2", "/routes?q=app-007+rome+applied": "1 1", "/routes?state=FAILED": "0 0",
			"/routes?name=org/ns/app-007": "2 2", "/routes?node=lima/1": "50 201", "/routes?a=lima&b=rome": "0 0", "/routes?a=lima&b=Berlin": "50 201",
			"/nodes?q=berlin": "1 1", "/nodes?group=lima": "1 1", "/links": "3 3", "/links?group=rome": "2 2", "/links?node=rome/1": "2 2",
			"/groups": "3 3", "/groups?segment=none": "0 0", "/instances?name=org/ns/app-007": "1 1",
		} {
			table := get[page](t, w, path)
			if got := fmt.Sprint(len(table.Rows), table.Total); got != want {
				t.Errorf("%s: rows and total: %s, want %s", path, got, want)
			}
		}
	})
}

func TestMapShowsTrouble(t *testing.T) {
	graces := world.DefaultGraces()
	graces.NodeRetentionMs = 600_000
	world.Run(t, world.Options{Graces: graces}, func(t *testing.T, w *world.World) {
		w.SetTopology(world.Segment("s", "a~b", "a~c", "a~d"))
		w.Join("a", "1", world.NoExternal)
		w.Join("b", "1")
		gone := w.Join("d", "1")
		w.Converge()
		spare := w.Join("b", "2")
		refusing := w.AddNode("c", "1")
		refusing.RefuseConnections(true)
		<-time.After(time.Second)
		gone.Kill()
		spare.Kill()
		<-time.After(time.Minute)
		w.Start(refusing)
		w.Eventually("the link fails", time.Minute, func() error {
			if link, ok := w.View().LinkBetween("a", "c"); !ok || link.Status != fsm.LinkFailed {
				return fmt.Errorf("link %v", link)
			}
			return nil
		})
		got := fmt.Sprint(get[struct {
			Groups []struct {
				Name   string
				Health int
			}
			Pairs [][3]int
		}](t, w, "/map"))
		// 0: good, 1: waiting, 2: absent, 3: bad
		if want := "{[{a 0} {b 1} {c 1} {d 3}] [[0 1 0] [0 2 3] [0 3 3]]}"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		for path, want := range map[string]string{"/nodes": "DEPARTED", "/links": "FAILED"} {
			if first := get[struct{ Rows []struct{ State string } }](t, w, path).Rows[0]; first.State != want {
				t.Errorf("%s begins with %v", path, first)
			}
		}
	})
}

func TestAnswersAreFreshAndFitTheQuestion(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		api := console.NewAPI(nil, w.Store())
		finds := func(group string) bool {
			response := httptest.NewRecorder()
			api.ServeHTTP(response, httptest.NewRequest("GET", "/nodes?group="+group, nil))
			return strings.Contains(response.Body.String(), group+"/1")
		}
		w.Join("a", "1")
		w.Join("b", "1")
		w.Converge()
		if !finds("a") || !finds("b") || finds("c") {
			t.Error("a question got the answer to another")
		}
		w.Join("c", "1")
		<-time.After(time.Second)
		if !finds("c") {
			t.Error("the answer is a second old")
		}
	})
}

func TestMapShowsTheLinkOfALostGateway(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.Join("a", "1")
		gateway := w.Join("b", "1", world.NoExternal) // so it is the one that dials
		w.Converge()
		gateway.Kill()
		<-time.After(100 * time.Millisecond)
		if link := w.Link("a", "b"); link.Status != fsm.LinkApplied {
			t.Fatalf("the link is %v already", link.Status)
		}
		// The link is bad, between a good gateway and a bad one.
		if got, want := fmt.Sprint(get[struct{ Pairs [][5]int }](t, w, "/map").Pairs), "[[0 1 3 0 3]]"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
	})
}

// readerOf reads a world's state as a replica does.
type readerOf struct{ *world.World }

func (r readerOf) Read(context.Context) (*fsm.View, error) { return r.View(), nil }

func TestRefusedNodeHasAFindingAndAPage(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_Evict{Evict: &slimcppb.Evict{Group: "a", Node: "1"}}})
		w.Join("a", "1")
		<-time.After(time.Second)
		for path, want := range map[string]string{"/status": "node a/1 is evicted", "/node?node=a/1": "node a/1 is evicted until"} {
			response := httptest.NewRecorder()
			console.NewAPI(northbound.NewService(northbound.Options{Reader: readerOf{w}}), w.Store()).ServeHTTP(response, httptest.NewRequest("GET", path, nil))
			if !strings.Contains(response.Body.String(), want) {
				t.Errorf("%s answers %s", path, response.Body)
			}
		}
	})
}

func TestRulesShowTheServicesThatMustRun(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		only := &slimcppb.GroupList{Groups: []string{"a"}}
		w.Join("a", "1").Announce(world.Name("runs"))
		w.Converge()
		w.SetRules(&slimcppb.NameRule{Match: "org/ns/*", Announce: only}, &slimcppb.NameRule{Match: "org/ns/own", Announce: only})
		config := proto.CloneOf(w.View().Fleet())
		config.RequiredServices = []*slimcppb.RequiredService{
			{Service: "org/ns/own", MinInstances: 2}, {Service: "org/ns/runs", MinInstances: 1}, {Service: "other/ns/app", MinInstances: 3},
		}
		w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: config}}})
		got := get[page](t, w, "/rules").cells("rule", "min", "missing", "wider")
		want := []string{"org/ns/own 2 2 <nil>", "other/ns/app 3 3 ", "org/ns/*  0 <nil>", "org/ns/runs 1 0 org/ns/*"}
		if !slices.Equal(got, want) {
			t.Errorf("the rules are %q, want %q", got, want)
		}
	})
}

func TestExplainTellsAnUnknownGroupFromOneThatIsKeptOut(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.Join("berlin", "1").Announce(world.Name("app"))
		w.Converge()
		expect := func(question, want string) {
			t.Helper()
			response := httptest.NewRecorder()
			api := console.NewAPI(northbound.NewService(northbound.Options{Reader: readerOf{w}}), w.Store())
			api.ServeHTTP(response, httptest.NewRequest("GET", "/explain?"+question, nil))
			if !strings.Contains(response.Body.String(), want) {
				t.Errorf("%s: no %s in %s", question, want, response.Body)
			}
		}
		expect("name=org/ns/app&group=brelin", `"asked":"brelin","nearest":"berlin"`)
		expect("a=berlin&b=tokyo", `"asked":"tokyo"`)
		expect("name=%ff/ns/app&group=berlin", "is not UTF-8")
		w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_Evict{Evict: &slimcppb.Evict{Group: "tokyo"}}})
		expect("a=berlin&b=tokyo", "it is evicted")
	})
}

// The manual advises to restart nothing at a group that is cut off, so a dead one must not be called that.
func TestGroupsAreDownOrCutOffAsInTheStatus(t *testing.T) {
	graces := world.DefaultGraces()
	graces.NodeRetentionMs = 600_000
	world.Run(t, world.Options{Graces: graces}, func(t *testing.T, w *world.World) {
		w.SetTopology(world.Segment("s", "a~*", "b~*"))
		hub := w.Join("a", "n", world.WithSidecar)
		w.Join("b", "n", world.WithSidecar)
		w.Join("x", "n", world.WithSidecar, world.NoExternal)
		site := w.Join("y", "n", world.WithSidecar, world.NoExternal)
		w.Converge()
		expect := func(want string) {
			t.Helper()
			w.Eventually(want, time.Minute, func() error {
				if got := strings.Join(slices.Sorted(slices.Values(get[page](t, w, "/groups").cells("group", "state"))), ", "); got != want {
					return fmt.Errorf("the groups are %s", got)
				}
				return nil
			})
		}
		hub.Kill()
		<-time.After(14 * time.Second)
		expect("a DOWN, b CONNECTED, x CONNECTED, y CONNECTED")
		if got := get[struct{ State string }](t, w, "/group?group=a").State; got != "DOWN" {
			t.Errorf("the hub's page says %s", got)
		}
		w.Isolate(site, true)
		expect("a DOWN, b CONNECTED, x CONNECTED, y CUT_OFF")
	})
}

func TestAHubWithoutPowerIsNeverCalledCutOff(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.SetTopology(world.Segment("s", "a~*", "b~*"))
		hub := w.Join("a", "n", world.WithSidecar)
		w.Join("b", "n", world.WithSidecar)
		w.Join("x", "n", world.WithSidecar, world.NoExternal)
		w.Join("y", "n", world.WithSidecar, world.NoExternal)
		w.Converge()
		w.PowerOff(hub)
		w.Eventually("the hub is disconnected", time.Minute, func() error {
			if rows := get[page](t, w, "/nodes?group=a").cells("state"); !slices.Equal(rows, []string{"DISCONNECTED"}) {
				return fmt.Errorf("%q", rows)
			}
			return nil
		})
		if marks := get[page](t, w, "/nodes?group=a").cells("mark"); !slices.Equal(marks, []string{"down"}) {
			t.Errorf("the list of nodes says %q", marks)
		}
		if state := get[struct{ State string }](t, w, "/group?group=a").State; state != "DOWN" {
			t.Errorf("the hub's page says %s", state)
		}
		response := httptest.NewRecorder()
		api := console.NewAPI(northbound.NewService(northbound.Options{Reader: readerOf{w}}), w.Store())
		api.ServeHTTP(response, httptest.NewRequest("GET", "/node?node=a/n", nil))
		if !strings.Contains(response.Body.String(), `"mark":"down"`) {
			t.Errorf("the node's page says %s", response.Body)
		}
	})
}

func TestNodesSayWhoHasASidecarAndWhoIsCutOff(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.Join("a", "bare")
		w.Join("b", "held", world.WithSidecar)
		cut := w.Join("c", "cut", world.WithSidecar)
		w.Converge()
		w.Isolate(cut, true)
		w.Eventually("each node has its mark", time.Minute, func() error {
			rows := get[page](t, w, "/nodes").cells("node", "sidecar", "mark")
			if slices.Sort(rows); !slices.Equal(rows, []string{"a/bare  ", "b/held unknown ", "c/cut unknown cut off"}) {
				return fmt.Errorf("%q", rows)
			}
			return nil
		})
	})
}
