package load_test

import (
	"context"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

// The systems that BenchmarkSlowDisks compares.
const (
	slimCP = "slim-cp"
	etcd   = "etcd"
)

// slowCluster is three members of either system, on disks that can be made slow. Members are named by their index.
type slowCluster struct {
	system   string
	disks    []*syncs.SlowDisk
	changers []mutator

	process func(member int) *process.Process
	leads   func(ctx context.Context, member int) bool
}

func newSlowCluster(system string) *slowCluster {
	return &slowCluster{system: system, disks: []*syncs.SlowDisk{{}, {}, {}}}
}

func formSlowReplicas(b *testing.B, binaries process.Binaries) *slowCluster {
	b.Helper()
	c := newSlowCluster(slimCP)
	members := formClusterOf(b, binaries, defaultTimings, sharedSecret, c.disks...)
	c.changers = secretSetters(members)
	c.process = func(i int) *process.Process { return members[i].Process }
	c.leads = func(ctx context.Context, i int) bool {
		status, err := members[i].status(ctx)
		return err == nil && isLeader(status, members[i])
	}
	return c
}

func formSlowEtcd(b *testing.B) *slowCluster {
	b.Helper()
	c := newSlowCluster(etcd)
	members := formEtcd(b, c.disks...)
	c.changers = putters(members)
	c.process = func(i int) *process.Process { return members[i].Process }
	c.leads = func(ctx context.Context, i int) bool { return members[i].leads(ctx) }
	return c
}

// leader waits until a member leads, and returns that member.
func (c *slowCluster) leader(b *testing.B) (leader int) {
	b.Helper()
	poll(b, "a leader of "+c.system, func(ctx context.Context) bool {
		leader = (leader + 1) % len(c.disks)
		return c.leads(ctx, leader)
	})
	return leader
}
