package console_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/console"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/test/world"
)

func get[T any](t *testing.T, w *world.World, path string) (answer T) {
	t.Helper()
	response := httptest.NewRecorder()
	console.NewAPI(nil, w.Store(), nil).ServeHTTP(response, httptest.NewRequest("GET", path, nil))
	if err := json.Unmarshal(response.Body.Bytes(), &answer); err != nil {
		t.Fatalf("%s: %v: %s", path, err, response.Body)
	}
	return answer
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
			"/names": "200 true", "/names?q=APP-2": "1 false", "/names?q=nodes": "0 false",
			"/routes?q=app-007": "2 false", "/routes?q=app-007+rome+applied": "1 false", "/routes?q=failed": "0 false",
			"/nodes?q=berlin": "1 false", "/nodes?group=lima": "1 false", "/links": "3 false", "/links?group=rome": "2 false",
		} {
			table := get[struct {
				Rows []any
				More bool
			}](t, w, path)
			if got := fmt.Sprint(len(table.Rows), table.More); got != want {
				t.Errorf("%s: rows and more: %s, want %s", path, got, want)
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
		if want := "{[{a 0} {b 1} {c 0} {d 3}] [[0 1 0] [0 2 3] [0 3 2]]}"; got != want {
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
		api := console.NewAPI(nil, w.Store(), nil)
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

func TestMapDoubtsTheLinkOfALostGateway(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		w.Join("a", "1")
		gateway := w.Join("b", "1", world.NoExternal) // so it is the one that dials
		w.Converge()
		gateway.Kill()
		<-time.After(100 * time.Millisecond)
		if link := w.Link("a", "b"); link.Status != fsm.LinkApplied {
			t.Fatalf("the link is %v already", link.Status)
		}
		// The link is waiting, between a good gateway and a bad one.
		if got, want := fmt.Sprint(get[struct{ Pairs [][5]int }](t, w, "/map").Pairs), "[[0 1 1 0 3]]"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
	})
}
