package routequery

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestOpenQueriesAreBoundedForEachSidecarAndForAll(t *testing.T) {
	name, err := proto.Marshal(fsm.Name{C0: "org", C1: "ns", C2: strings.Repeat("x", 200)}.Wire())
	if err != nil {
		t.Fatal(err)
	}
	var queries []*slimcppb.RouteQuery
	for i := range uint64(2000) {
		queries = append(queries, &slimcppb.RouteQuery{Id: 1000 + i, Name: name}) // These ids are of one length.
	}
	size := queryBytes + proto.Size(queries[0])
	synctest.Test(t, func(t *testing.T) {
		var ended atomic.Int64
		tracker := New(Options{View: fsm.New().View, Answer: func(_ Requester, a *slimcppb.RouteAnswers) { ended.Add(int64(len(a.GetGivenUp()))) }})
		go tracker.Run(t.Context())
		for round := range 2 {
			ended.Store(0)
			for sidecars := 1; sidecars <= 18; sidecars++ {
				tracker.Submit(fmt.Sprint("hub/", sidecars), fsm.SessionName{}, queries)
				open := sidecars*len(queries) - int(ended.Load())
				if want := min(sidecars*(1<<20/size), 16<<20/size); open != want {
					t.Fatalf("round %d: %d sidecars have %d open queries, want %d", round, sidecars, open, want)
				}
			}
			<-time.After(2 * announcementTimeout) // Nobody announces the name, so the room comes back.
		}
	})
}
