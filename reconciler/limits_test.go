package reconciler_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/world"
)

// A node announces a name once. If a limit keeps it out, the node's own list brings it in
// when there is room.
func TestLimitLetsANameInWhenThereIsRoom(t *testing.T) {
	world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
		limit := func(names uint32) {
			config := proto.CloneOf(w.View().Fleet())
			config.Limits = &slimcppb.Limits{NamesPerNode: names}
			w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: config}}})
		}
		limit(1)
		a, b := w.Join("a", "n"), w.Join("b", "n")
		want := func(routes int) {
			t.Helper()
			if pass(10 * time.Second); len(world.Routes(b)) != routes {
				t.Fatalf("routes: %v, want %d", world.Routes(b), routes)
			}
		}
		for _, name := range []string{"x", "y", "z"} {
			a.Announce(world.Name(name))
			want(1)
		}
		a.Withdraw(world.Name("x"))
		want(1)
		limit(2)
		want(2)
		w.Settle()
	})
}
