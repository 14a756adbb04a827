package rows

import (
	"fmt"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// CompleteCluster gives each replica of a cluster's status its health in one word, and says that the
// quorum is lost as soon as too few voters answer. The replica itself waits longer before it says so.
func CompleteCluster(answer *slimcppb.ClusterStatusResponse) {
	correctForUnreachableMembers(answer)
	for _, replica := range answer.GetReplicas() {
		replica.Health = Health(replica)
	}
}

// correctForUnreachableMembers adjusts a cluster status that shows no working leader (see hasLeader).
// It shows an unreachable leader as a plain voter, and reports the quorum as lost if no majority of the
// voters answered.
func correctForUnreachableMembers(answer *slimcppb.ClusterStatusResponse) {
	if hasLeader(answer) {
		return
	}
	voters, answering, withoutLog := 0, 0, 0
	for _, replica := range answer.GetReplicas() {
		if replica.GetRole() == slimcppb.ReplicaRole_REPLICA_ROLE_LEADER && !HasAnswered(replica) {
			replica.Role = slimcppb.ReplicaRole_REPLICA_ROLE_VOTER
		}
		switch replica.GetRole() {
		case slimcppb.ReplicaRole_REPLICA_ROLE_LEADER, slimcppb.ReplicaRole_REPLICA_ROLE_VOTER:
			voters++
			if HasAnswered(replica) || replica.GetContact() == slimcppb.Contact_CONTACT_REFUSES {
				answering++
			}
			if replica.GetReason() == slimcppb.Reason_REASON_REPLICA_DISK_FAILED {
				withoutLog++
			}
		}
	}
	if needed := voters/2 + 1; voters > 0 && answering < needed {
		answer.QuorumLost = true
		answer.Notes = slices.Insert(answer.Notes, 0, fmt.Sprintf("quorum lost, as this replica sees it: %d of %d voters answer, %d are needed: "+
			"no change is possible until the others are started again "+
			"(if they are lost for good: save what this one has with slim-cp snapshot save --stale, stop it, and run slim-cp cluster recover)",
			answering, voters, needed))
	} else if withoutLog > 0 && answering-withoutLog < needed {
		answer.Notes = slices.Insert(answer.Notes, 0, "too few voters can use their disks: stop no replica before you have read "+
			"slim-cp troubleshoot a-replicas-files-are-damaged")
	}
}

// hasLeader reports whether the status names a leader, and either that leader or the queried replica
// has answered and is healthy. If so, a member that did not answer in time may just be slow.
func hasLeader(answer *slimcppb.ClusterStatusResponse) bool {
	return answer.GetLeaderId() != "" && slices.ContainsFunc(answer.GetReplicas(), func(r *slimcppb.ReplicaStatus) bool {
		return (r.GetReplicaId() == answer.GetLeaderId() || r.GetReplicaId() == answer.GetReplicaId()) && r.GetHealthy() && HasAnswered(r)
	})
}

// HasAnswered reports whether a member has reported its status.
func HasAnswered(replica *slimcppb.ReplicaStatus) bool {
	if replica.GetContact() == slimcppb.Contact_CONTACT_UNSPECIFIED { // A replica of 0.10.0 sends no contact.
		return replica.GetSchema() != 0
	}
	return replica.GetContact() == slimcppb.Contact_CONTACT_ANSWERS
}

// Health returns a replica's health as one word.
func Health(replica *slimcppb.ReplicaStatus) string {
	switch {
	case replica.GetHealthy():
		return "healthy"
	case !HasAnswered(replica):
		return "unreachable"
	case replica.GetDraining():
		return "stopping"
	}
	return "unhealthy"
}
