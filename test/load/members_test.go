package load_test

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

var (
	olderBinaries = flag.String("before", "", "folder with the binaries that the benchmarks compare with")
	clusterSize   = flag.Int("replicas", 3, "how many replicas the benchmarks run as processes, and how many members of etcd")
)

// Sections of the cluster configuration: the defaults, and what the documentation
// gives for replicas in one zone.
const (
	defaultTimings = "insecure: true, autopilot: {stabilization_time: 300ms}"
	fastTimings    = defaultTimings + ", raft: {heartbeat_timeout: 250ms, election_timeout: 250ms, leader_lease_timeout: 200ms}"
)

// member is a replica's process with a connection of an operator.
type member struct {
	*process.Replica
	conn *grpc.ClientConn
}

func (m *member) write(ctx context.Context, segment string) error {
	_, err := controlplanepb.NewControlPlaneServiceClient(m.conn).AddSegment(ctx, &controlplanepb.AddSegmentRequest{Name: segment})
	return err
}

func (m *member) status(ctx context.Context) (*slimcppb.ClusterStatusResponse, error) {
	return slimcppb.NewClusterServiceClient(m.conn).ClusterStatus(ctx, &slimcppb.ClusterStatusRequest{})
}

// formCluster runs replicas of this source, each with a data directory of its own.
func formCluster(b *testing.B, section, yaml string) []*member {
	b.Helper()
	binaries, err := process.Build()
	if err != nil {
		b.Fatal(err)
	}
	return formClusterOf(b, binaries, section, yaml)
}

// formClusterOf is formCluster for any binaries. It takes no disks, or one for each replica.
func formClusterOf(b *testing.B, binaries process.Binaries, section, yaml string, disks ...*syncs.SlowDisk) []*member {
	b.Helper()
	var members []*member
	for i := range *clusterSize {
		replica := process.NewMember(b, binaries, process.Member{Name: fmt.Sprintf("cp-%d", i+1), Section: section, YAML: yaml})
		if disks != nil {
			replica.Starter = disks[i].Start
		}
		replica.Start(b)
		members = append(members, &member{Replica: replica, conn: dial(b, replica.Northbound)})
	}
	members[0].MustOperate(b, "cluster", "init")
	for _, m := range members[1:] {
		m.MustOperate(b, "cluster", "join", members[0].Cluster)
	}
	waitTolerant(b, members)
	return members
}

// waitTolerant waits until as many replicas may fail as their number allows.
func waitTolerant(b *testing.B, members []*member) {
	b.Helper()
	poll(b, "every replica healthy", func(ctx context.Context) bool {
		for _, m := range members {
			status, err := m.status(ctx)
			if err != nil || int(status.GetFailureTolerance()) != (len(members)-1)/2 {
				return false
			}
		}
		return true
	})
}

// leaderOf returns the leader and the others.
func leaderOf(b *testing.B, members []*member) (leader *member, others []*member) {
	b.Helper()
	poll(b, "a leader", func(ctx context.Context) bool {
		status, err := members[0].status(ctx)
		if err != nil {
			return false
		}
		leader, others = nil, nil
		for _, m := range members {
			if isLeader(status, m) {
				leader = m
			} else {
				others = append(others, m)
			}
		}
		return leader != nil
	})
	return leader, others
}

func isLeader(status *slimcppb.ClusterStatusResponse, m *member) bool {
	for _, replica := range status.GetReplicas() {
		if replica.GetReplicaId() == status.GetLeaderId() {
			return replica.GetName() == m.Member.Name
		}
	}
	return false
}

func poll(b *testing.B, what string, condition func(context.Context) bool) {
	b.Helper()
	deadline := time.Now().Add(failoverTime)
	for {
		ctx, cancel := context.WithTimeout(b.Context(), 2*time.Second)
		done := condition(ctx)
		cancel()
		if done {
			return
		}
		if time.Now().After(deadline) {
			b.Fatal("not in time:", what)
		}
		<-time.After(5 * time.Millisecond)
	}
}
