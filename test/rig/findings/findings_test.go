package findings_test

import (
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/findings"
)

func TestServiceLostInAnEarlierCrashIsNoAlarmForALaterFault(t *testing.T) {
	const loss = slimcppb.Impact_IMPACT_LOSS
	node := &slimcppb.Subject{Name: "a/n"}
	lost := &slimcppb.Finding{Reason: slimcppb.Reason_REASON_SERVICE_LOST, Impact: loss, Related: []*slimcppb.Subject{node}}
	for name, c := range map[string]struct {
		beside *slimcppb.Finding
		want   bool
	}{
		"a later fault is only a warning": {&slimcppb.Finding{Reason: slimcppb.Reason_REASON_LINK_FAILED, Impact: slimcppb.Impact_IMPACT_NONE}, false},
		"a later fault raises the alarm":  {&slimcppb.Finding{Reason: slimcppb.Reason_REASON_LINK_FAILED, Impact: loss}, true},
		"the service's node is still away": {
			&slimcppb.Finding{Reason: slimcppb.Reason_REASON_NODE_GONE, Impact: slimcppb.Impact_IMPACT_NONE, Subject: node}, true,
		},
	} {
		if got := (findings.List{lost, c.beside}).HasPresentRisk(); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
