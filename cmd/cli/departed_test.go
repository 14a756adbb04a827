package cli

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestRepeatedLeaveSucceedsOnlyIfTheServerIsSurelyNoMember(t *testing.T) {
	member := func(host string) *slimcppb.ReplicaStatus {
		return &slimcppb.ReplicaStatus{Address: host + ":1", Contact: slimcppb.Contact_CONTACT_ANSWERS}
	}
	type members = []*slimcppb.ReplicaStatus
	for name, c := range map[string]struct {
		members
		leaderWorks bool
		code        int
	}{
		"it has left":              {members{member("127.0.0.1")}, true, exit.Done},
		"it is a member":           {members{member("127.0.0.1"), member("127.0.0.2")}, true, exit.Failed},
		"some member is down":      {members{member("127.0.0.1"), {Address: "127.0.0.3:1"}}, true, exit.Failed},
		"members have other names": {members{member("127.0.0.3")}, true, exit.Failed},
		"no leader works":          {members{member("127.0.0.1")}, false, exit.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			isolate(t)
			other := serve(t, &stub{slow: &slimcppb.ClusterStatusResponse{Replicas: c.members, LeaderWorks: c.leaderWorks}})
			gone := strings.Replace(deadAddress(t), "127.0.0.1", "127.0.0.2", 1)
			runLine(t, other, "context add prod --server "+gone+","+other, exit.Done)
			runLine(t, other, "cluster leave --server "+gone, c.code)
		})
	}
}
