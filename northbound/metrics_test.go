package northbound

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// metrics scrapes a new service, which has nothing cached.
func (f *fleet) metrics(t *testing.T) scrape.Scrape {
	t.Helper()
	return scrape.Collect(t, NewService(f.options()).Collectors()...)
}

// The metrics say the same as "status".
func TestStateMetricsCountAsStatusDoes(t *testing.T) {
	f := newFleet(t, star("a"))
	f.register("a/1", gateway("a-ext:1"))
	f.register("b/1")
	f.register("b/2")
	f.register("c/1")
	f.claim("a/1", f.link("a", "b"))
	f.announce("b/1", "x", "y")
	f.announce("c/1", "z")
	f.withdraw("b/1", "y")
	f.lose("b/2")
	s := scrape.Collect(t, NewService(f.options()).stateCollector()).Series
	status := f.convergence()
	links := 0.0
	for _, name := range []string{"pending", "connecting", "applied", "failed"} {
		links += s[`slimcp_state_links{status="`+name+`"}`]
	}
	for what, c := range map[string][2]float64{
		"nodes":           {s[`slimcp_state_nodes{state="present"}`], float64(status.GetNodes())},
		"connected nodes": {s["slimcp_state_connected_nodes"], float64(status.GetConnectedNodes())},
		"links":           {links, float64(status.GetLinks())},
		"applied links":   {s[`slimcp_state_links{status="applied"}`], float64(status.GetAppliedLinks())},
		"applied routes":  {s[`slimcp_state_routes{status="applied"}`], float64(status.GetAppliedRoutes())},
		"other routes":    {s[`slimcp_state_routes{status="pending"}`] + s[`slimcp_state_routes{status="failed"}`], float64(status.GetRoutes() - status.GetAppliedRoutes())},
		"groups":          {s["slimcp_state_groups"], 3},
		"names":           {s["slimcp_state_names"], 2},
		"tombstones":      {s["slimcp_state_tombstones"], 1},
	} {
		if c[0] != c[1] {
			t.Errorf("%s: the metrics say %v, status says %v", what, c[0], c[1])
		}
	}
	if status.GetRoutes() == 0 || links == 0 {
		t.Error("there is nothing to count")
	}
}

// largeFleet has 300 groups and 2,100 nodes around one group, and 3,000 names.
func largeFleet(tb rapid.TB) *fleet {
	tb.Helper()
	f := newFleet(tb, star("g0"))
	for group := range 300 {
		for node := range 7 {
			f.register(fmt.Sprintf("g%d/%d", group, node), gateway(fmt.Sprintf("g%d-%d:1", group, node)))
		}
	}
	for group := range 300 {
		var apps []string
		for app := range 10 {
			apps = append(apps, fmt.Sprintf("app-%d", app))
		}
		f.announce(fmt.Sprintf("g%d/1", group), apps...)
	}
	return f
}

// However large the fleet is, its metrics are a few lines.
func TestStateMetricsAreShort(t *testing.T) {
	small := scrape.Collect(t, NewService(newFleet(t, star("a")).options()).stateCollector())
	large := scrape.Collect(t, NewService(largeFleet(t).options()).stateCollector())
	if got := large.Series[`slimcp_state_nodes{state="present"}`]; got != 2100 {
		t.Errorf("%v nodes", got)
	}
	if len(large.Series) != len(small.Series) || len(large.Text) > 8<<10 {
		t.Errorf("%d series in %d bytes, %d of an empty state", len(large.Series), len(large.Text), len(small.Series))
	}
}

// BenchmarkStateMetrics counts a fleet of 300 groups and 2,100 nodes.
func BenchmarkStateMetrics(b *testing.B) {
	f := largeFleet(b)
	service := NewService(f.options())
	b.Run("records", func(b *testing.B) {
		for b.Loop() {
			countState(service.DiagnosisOf(f.view()))
		}
	})
	b.Run("routes", func(b *testing.B) {
		for b.Loop() {
			service.countDiagnosis()
		}
	})
}
