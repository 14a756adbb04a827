package metrics_test

import (
	"testing"

	gometrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

func TestTheTransportsTimesReplaceOnlyThoseOfReplication(t *testing.T) {
	registry := prometheus.NewRegistry()
	release, err := metrics.CollectRaft(registry)
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	peer := []gometrics.Label{{Name: "peer_id", Value: "cp-2"}}
	gometrics.AddSampleWithLabels([]string{"raftnet", "replication", "heartbeat"}, 2, peer)
	gometrics.AddSampleWithLabels([]string{"raft", "replication", "heartbeat"}, 50, peer)
	gometrics.AddSample([]string{"raft", "commitTime"}, 7)
	series := scrape.Collect(t, registry).Series
	for name, want := range map[string]float64{`raft_replication_heartbeat_sum{peer_id="cp-2"}`: 2, "raft_commitTime_sum": 7} {
		if series[name] != want {
			t.Errorf("%s is %v, want %v", name, series[name], want)
		}
	}
}
