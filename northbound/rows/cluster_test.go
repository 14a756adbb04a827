package rows

import (
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestAnElectionIsALostQuorumOnlyWithoutAMajority(t *testing.T) {
	for answering, isLost := range map[int]bool{1: true, 2: false, 3: false} {
		answer := &slimcppb.ClusterStatusResponse{}
		for i := range 3 {
			voter := &slimcppb.ReplicaStatus{Role: slimcppb.ReplicaRole_REPLICA_ROLE_VOTER}
			if i < answering {
				voter.Schema = 1
			}
			answer.Replicas = append(answer.Replicas, voter)
		}
		if CompleteCluster(answer); answer.GetQuorumLost() != isLost || (len(answer.GetNotes()) > 0) != isLost {
			t.Errorf("%d of 3 voters answer: %v", answering, answer)
		}
	}
}

func TestHealthHasAWordForEachState(t *testing.T) {
	for want, replica := range map[string]*slimcppb.ReplicaStatus{
		"healthy": {Schema: 1, Healthy: true}, "unreachable": {}, "stopping": {Schema: 1, Draining: true}, "unhealthy": {Schema: 1},
	} {
		if got := Health(replica); got != want {
			t.Errorf("%v is %s, want %s", replica, got, want)
		}
	}
}
