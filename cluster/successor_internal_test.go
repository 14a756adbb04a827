package cluster

import (
	"testing"

	"github.com/slim-cp/slim-cp/cluster/internal/health"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestOnlyDialsBetweenVotersDelayAReplacement(t *testing.T) {
	failed := []*slimcppb.DialFailure{{ReplicaId: "old"}}
	for name, c := range map[string]struct {
		voter bool
		other MemberStatus
		want  bool
	}{
		"a voter reaches it":                 {true, MemberStatus{Voter: true, Contact: health.Answers}, false},
		"that voter's dials fail":            {true, MemberStatus{Voter: true, Contact: health.Answers, DialFailures: failed}, true},
		"that voter does not answer":         {true, MemberStatus{Voter: true}, true},
		"a non-voter reports no failure":     {true, MemberStatus{Contact: health.Answers}, true},
		"it has no vote, so nobody dials it": {false, MemberStatus{Voter: true, Contact: health.Answers}, true},
		"it has no vote, and answers":        {false, MemberStatus{ReplicaID: "old", Contact: health.Answers}, false},
	} {
		if got := unreachableByAllVoters(Member{ReplicaID: "old", Voter: c.voter}, []MemberStatus{c.other}); got != c.want {
			t.Errorf("%s: the member counts as unreached: %t", name, got)
		}
	}
}
