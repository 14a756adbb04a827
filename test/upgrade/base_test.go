//go:build e2e

package upgrade_test

import (
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/process"
	builds "github.com/slim-cp/slim-cp/test/upgrade"
)

// release is a build of slim-cp.
type release builds.Release

// schema returns the newest schema that the release knows: a new cluster starts with it.
func (r release) schema(t *testing.T) int {
	t.Helper()
	replica := process.FormCluster(t, r.Binaries, 1, "sessions: {shutdown_delay: 0s}\n")[0]
	defer replica.Stop(t)
	replica.WaitStdout(t, process.StartedLine, process.ReplicaStop)
	return int(replica.Status(t).GetSchema())
}

func buildBefore(t *testing.T) release { return release(builds.BuildCommit(t, builds.Base())) }

func buildPresent(t *testing.T) release { return release(builds.BuildCheckout(t, "present")) }

func buildNext(t *testing.T) release {
	return release(builds.BuildCheckout(t, "next", "-tags", "nextschema"))
}
