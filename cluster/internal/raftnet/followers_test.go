package raftnet

import (
	"io"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// The library's sink is global, so this test cannot run beside others.
func TestOnlySnapshotsThatArriveAreTimed(t *testing.T) {
	withLeaderOfOne(t, func(t *testing.T, l *leaderOfOne) {
		registry := prometheus.NewRegistry()
		release, err := metrics.CollectRaft(registry)
		if err != nil {
			t.Fatal(err)
		}
		defer release()
		for _, failure := range []error{io.EOF, nil} {
			_ = l.installSnapshot("b", l.isNeeded, func() error { <-time.After(time.Second); return failure })
		}
		series := scrape.Collect(t, registry).Series
		count, sum := series[`raft_replication_installSnapshot_count{peer_id="b"}`], series[`raft_replication_installSnapshot_sum{peer_id="b"}`]
		if count != 1 || sum != 1000 {
			t.Errorf("%v snapshots took %v ms, want 1 and 1000", count, sum)
		}
	})
}
