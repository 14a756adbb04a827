package load_test

import (
	"context"
	"testing"

	"github.com/slim-cp/slim-cp/test/process"
	"github.com/slim-cp/slim-cp/test/syncs"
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
	killed   int // -1 while all members run

	process func(member int) *process.Process
	leads   func(ctx context.Context, member int) bool
	// restart starts a member that has ended, and waits until all are well.
	restart func(member int)
}

func newSlowCluster(system string) *slowCluster {
	return &slowCluster{system: system, disks: []*syncs.SlowDisk{{}, {}, {}}, killed: -1}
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
	c.restart = func(i int) {
		members[i].Start(b)
		waitTolerant(b, members)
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
	c.restart = func(i int) {
		members[i].Process = process.Start(b, members[i].spec)
		waitEtcd(b, members)
	}
	return c
}

// restore brings back the member that was killed, if any, and returns the leader.
func (c *slowCluster) restore(b *testing.B) (leader int) {
	b.Helper()
	if c.killed >= 0 {
		c.process(c.killed).Kill(b) // It waits for the end.
		c.restart(c.killed)
		c.killed = -1
	}
	poll(b, "a leader of "+c.system, func(ctx context.Context) bool {
		leader = (leader + 1) % len(c.disks)
		return c.leads(ctx, leader)
	})
	return leader
}
