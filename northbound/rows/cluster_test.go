package rows

import (
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestHealthHasAWordForEachState(t *testing.T) {
	for want, replica := range map[string]*slimcppb.ReplicaStatus{
		"healthy": {Schema: 1, Healthy: true}, "unreachable": {}, "stopping": {Schema: 1, Draining: true}, "unhealthy": {Schema: 1},
	} {
		if got := Health(replica); got != want {
			t.Errorf("%v is %s, want %s", replica, got, want)
		}
	}
}
