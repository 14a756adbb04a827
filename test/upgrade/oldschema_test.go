//go:build e2e

package upgrade_test

import (
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/process"
	builds "github.com/slim-cp/slim-cp/test/upgrade"
)

// schema11Commit writes a schema that this version does not serve.
const schema11Commit = "55581a27"

// The cluster has run the version before without finalizing. The first new replica finalizes under the
// old leader, while nodes are connected, and can still be rolled back.
func TestAnOldSchemaIsRaisedUnderAFleet(t *testing.T) {
	founder, before, present := release(builds.BuildCommit(t, schema11Commit)), buildBefore(t), buildPresent(t)
	t.Parallel()
	u := newCluster(t, founder, present, process.Member{})
	for _, r := range u.replicas {
		r.Stop(t)
	}
	for _, r := range u.replicas {
		r.release = before
		r.Use(before.Binaries)
		r.Launch(t)
	}
	u.operate(t, u.replicas[0], "cluster", "status", "--wait")
	u.startFleet(t)
	u.begin(t)
	wantSchema := func(want int) {
		t.Helper()
		if active := int(u.replicas[0].Status(t).GetSchema()); active != want {
			t.Fatalf("schema %d is active, want %d", active, want)
		}
	}
	wantSchema(11)

	u.roll(t, present, 0)
	wantSchema(before.schema(t))
	u.roll(t, before, 0)
}
