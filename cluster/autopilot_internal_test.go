package cluster

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/health"
)

func TestAMemberIsStableAfterAnUnbrokenTimeWithTheLeadersEntries(t *testing.T) {
	const term, wait = 3, 10 * time.Second
	began := time.Now()
	pilot := &autopilot{membership: &membership{}, term: term, startedAt: began.Add(-time.Hour)}
	pilot.options.Peers = &Peers{Autopilot: Autopilot{StabilizationTime: wait}}
	for _, poll := range []struct {
		at              time.Duration
		lastTerm        uint64
		healthy, stable bool
	}{
		{0, term - 1, true, false},
		{wait, term - 1, true, false},
		{2 * wait, term, true, false},
		{3*wait - 1, term, true, false},
		{3 * wait, term, true, true},
		{4 * wait, term, false, false},
		{5 * wait, term, true, false},
	} {
		status := MemberStatus{ReplicaID: "d", Contact: health.Answers, Healthy: poll.healthy, LastTerm: poll.lastTerm}
		if pilot.recordPoll([]MemberStatus{status}, began.Add(poll.at)); pilot.isStable("d") != poll.stable {
			t.Errorf("after %s it is stable: %t", poll.at, !poll.stable)
		}
	}
}
