package rows

import slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"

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
