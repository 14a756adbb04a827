package cluster_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// Commands are counted by their type and what became of them.
func TestCommandsAreCounted(t *testing.T) {
	replica := start(t, cluster.Options{})
	before := scrape.Collect(t, replica.Collectors()...)
	propose(t, replica, register(0))
	refused := &slimcppb.Command{Payload: &slimcppb.Command_AddGroup{AddGroup: &slimcppb.AddGroup{}}}
	if result, err := replica.Propose(t.Context(), refused); err != nil || result.Err == nil {
		t.Fatalf("%+v, %v", result, err)
	}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := replica.ProposeNow(over, register(1)); err == nil {
		t.Log("it was fast enough")
	}
	if _, err := replica.ProposeAsLeader(t.Context(), 1<<40, &slimcppb.Command{Payload: &slimcppb.Command_Checkpoint{Checkpoint: &slimcppb.Checkpoint{}}}); err == nil {
		t.Fatal("another leadership's command was taken")
	}
	if _, err := replica.Propose(t.Context(), &slimcppb.Command{}); err == nil {
		t.Fatal("an empty command was taken")
	}
	after := scrape.Collect(t, replica.Collectors()...)
	for series, want := range map[string]float64{
		`slimcp_cluster_commands_total{outcome="applied",type="register_node"}`:      1,
		`slimcp_cluster_commands_total{outcome="refused",type="add_group"}`:          1,
		`slimcp_cluster_commands_total{outcome="not_proposed",type="checkpoint"}`:    1,
		`slimcp_cluster_commands_total{outcome="not_proposed",type="none"}`:          1,
		`slimcp_cluster_command_duration_seconds_count{type="add_group"}`:            1,
		`slimcp_cluster_command_duration_seconds_bucket{type="add_group",le="+Inf"}`: 1,
	} {
		if got := after.Series[series] - before.Series[series]; got != want {
			t.Errorf("%s: %v, want %v", series, got, want)
		}
	}
}

// However many kinds of commands there are, the metrics of all stay short.
func TestCommandMetricsAreShort(t *testing.T) {
	replica := start(t, cluster.Options{})
	payloads := (&slimcppb.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("payload").Fields()
	for i := range payloads.Len() {
		command := &slimcppb.Command{}
		command.ProtoReflect().Mutable(payloads.Get(i))
		// Decided by another leadership: none takes effect.
		if _, err := replica.ProposeAsLeader(t.Context(), 1<<40, command); err == nil {
			t.Fatalf("%v was taken", command)
		}
	}
	s := scrape.Collect(t, replica.Collectors()...)
	t.Logf("%d bytes for %d types of commands", len(s.Text), payloads.Len())
	if len(s.Text) > 80<<10 {
		t.Errorf("%d bytes", len(s.Text))
	}
}

// What a replica shows of itself and of its cluster follows what happens.
func TestReplicaMetrics(t *testing.T) {
	e := newEnsemble(t)
	e.form("a", "b", "c")
	e.transfer("a")
	propose(t, e.replicas["a"], register(0))
	for name, replica := range e.replicas {
		eventually(t, name+" shows the cluster", func() bool {
			s := scrape.Collect(t, replica.Collectors()...)
			leads := map[bool]float64{true: 1}[name == "a"]
			return s.Series["slimcp_cluster_is_leader"] == leads && s.Series["slimcp_cluster_has_leader"] == 1 &&
				s.Series["slimcp_cluster_failure_tolerance"] == 1 && s.Series["slimcp_cluster_unhealthy_members"] == 0 &&
				s.Series[`slimcp_cluster_members{role="voter"}`] == 3 && s.Series[`slimcp_cluster_members{role="non_voter"}`] == 0 &&
				s.Series["slimcp_cluster_applied_lag_entries"] == 0 && s.Series["slimcp_cluster_leader_changes_total"] > 0 &&
				s.Series["slimcp_cluster_applied_index"] > 0 && s.Series["slimcp_cluster_log_entries_bytes"] > 0 &&
				s.Series["slimcp_cluster_leader_contact_age_seconds"] < 5
		})
	}
	before := scrape.Collect(t, e.replicas["a"].Collectors()...).Series["slimcp_cluster_raft_snapshot_timestamp_seconds"]
	if err := e.replicas["a"].Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	after := scrape.Collect(t, e.replicas["a"].Collectors()...).Series["slimcp_cluster_raft_snapshot_timestamp_seconds"]
	if before != 0 || after == 0 {
		t.Errorf("snapshot times are %v and %v", before, after)
	}
}

func TestCommandDurationShowsASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := &faultyLogs{}
		replica := start(t, cluster.Options{}.WithLogs(logs.wrap))
		propose(t, replica, register(0))
		before := scrape.Collect(t, replica.Collectors()...)
		time.AfterFunc(2*time.Second, logs.block())
		propose(t, replica, register(1))
		after := scrape.Collect(t, replica.Collectors()...)
		scrape.WantRise(t, `slimcp_cluster_command_duration_seconds_bucket{type="register_node",le="2.5"}`, before, after)
		if fast := `slimcp_cluster_command_duration_seconds_bucket{type="register_node",le="1"}`; after.Series[fast] != before.Series[fast] {
			t.Error("the command counts as faster than a second")
		}
	})
}
