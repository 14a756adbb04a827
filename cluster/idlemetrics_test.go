package cluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// Operators alert on these summaries. The library's sink is global, so this test cannot run beside others.
func TestReplicationMetricsLeaveOutTheWaitsOfIdleFollowers(t *testing.T) {
	withIdleCluster(t, func(t *testing.T, c *idleCluster) {
		const roundTripMillis = 10
		c.network.setRoundTrip(roundTripMillis * time.Millisecond)
		synctest.Sleep(20 * time.Second) // Calls overlap now, so the leader opens a second connection to each follower.
		registry := prometheus.NewRegistry()
		release, err := metrics.CollectRaft(registry)
		if err != nil {
			t.Fatal(err)
		}
		defer release()
		synctest.Sleep(30 * time.Second)
		series := scrape.Collect(t, registry).Series
		for _, name := range []string{"raft_replication_heartbeat", "raft_replication_appendEntries_rpc"} {
			part := func(suffix string) float64 { return series[fmt.Sprintf("%s_%s{peer_id=%q}", name, suffix, c.idOfB)] }
			if part("count") == 0 || part("sum")/part("count") != roundTripMillis {
				t.Errorf("%s has %v ms in %v calls, want %d ms for each", name, part("sum"), part("count"), roundTripMillis)
			}
		}
	})
}
