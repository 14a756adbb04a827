package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// What the leader does to nodes, and what becomes of it, is counted.
func TestReconcilerMetrics(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		read := func() map[string]float64 { return scrape.Collect(t, w.Reconciler().Collectors()...).Series }
		a, b := w.Join("a", "n"), w.Join("b", "n")
		a.Announce(world.Name("x"))
		w.Settle()
		s := read()
		for _, series := range []string{
			`slimcp_reconciler_requests_total{result="answered"}`, `slimcp_reconciler_routes_set_total{result="done"}`,
			`slimcp_reconciler_route_acks_total{result="matched"}`,
			`slimcp_reconciler_links_dialled_total{result="done"}`, `slimcp_reconciler_outcomes_total{result="done"}`,
		} {
			if s[series] == 0 {
				t.Errorf("%s is 0", series)
			}
		}
		if got := s["slimcp_reconciler_drivers"]; got != 2 {
			t.Errorf("%v nodes are driven", got)
		}
		for _, series := range []string{
			`slimcp_reconciler_queue_depth{queue="links"}`, `slimcp_reconciler_queue_depth{queue="routes"}`, "slimcp_reconciler_unread_nodes",
			`slimcp_reconciler_requests_total{result="timeout"}`, `slimcp_reconciler_routes_set_total{result="refused"}`,
		} {
			if s[series] != 0 {
				t.Errorf("%s is %v in a fleet that is settled", series, s[series])
			}
		}
		a.Withdraw(world.Name("x"))
		w.Settle()
		if read()[`slimcp_reconciler_routes_deleted_total{result="done"}`] == 0 {
			t.Error("no route was deleted")
		}
		b.Stall(true)
		a.Announce(world.Name("y"))
		bubble.Pass(2 * time.Minute)
		if read()[`slimcp_reconciler_requests_total{result="timeout"}`] == 0 {
			t.Errorf("no request to a node that does not answer has timed out: %v", read())
		}
		b.Stall(false)
		w.Settle()
	})
}
