package fleetfile

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestRulesWaitForTheUpgradeAndThenBecomeActive(t *testing.T) {
	const ruled = none + "\nnames: {rules: [{match: 'a/*/*', announce: [a]}]}"
	s := &replicatedState{t: t, store: fsm.New()}
	s.apply(&slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "test", ActiveSchema: fsm.FlowSchema - 1}}})
	s.boot("one", none)
	r := s.boot("one", ruled)
	r.Resume(t.Context())
	s.wantActive(none)
	if note := r.Note(); !strings.Contains(note, "until the upgrade is finalized") || !strings.Contains(note, "no rule is enforced") {
		t.Errorf("status says %q", note)
	}

	s.apply(&slimcppb.Command{Payload: &slimcppb.Command_RecordReplica{RecordReplica: &slimcppb.RecordReplica{ReplicaId: "one", BootId: "boot", Schema: fsm.FlowSchema}}})
	s.apply(&slimcppb.Command{Payload: &slimcppb.Command_FinalizeUpgrade{FinalizeUpgrade: &slimcppb.FinalizeUpgrade{Schema: fsm.FlowSchema}}})
	s.failing = cluster.ErrNoLeader
	r.Resume(t.Context())
	s.failing = nil
	r.Resume(t.Context())
	s.wantActive(ruled)

	s.topologyApply(other)
	r.Resume(t.Context())
	s.wantActive(other)
}
