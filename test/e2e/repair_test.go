//go:build e2e

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/workloadapi"
)

// SPIRE gives the certificate only after the port for the repair has been opened.
func TestAReplicaRepairsItselfWithSPIRE(t *testing.T) {
	t.Parallel()
	domain := workloadapi.NewDomain(t, "own")
	var replicas []*process.Replica
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		socket := filepath.Join(t.TempDir(), "s")
		workloadapi.Start(t, socket, domain.SVID("/"+name, time.Hour), domain)
		r := process.NewMember(t, binaries, process.Member{Name: name, Section: fmt.Sprintf(
			`autopilot: {stabilization_time: 300ms}, tls: {source: {type: spire, socket_path: %q}, client_ca: {type: spire, socket_path: %[1]q}, `+
				`peer_identity: {mode: require, names: ["spiffe://own/{name}"]}}`, socket)})
		r.Start(t)
		if replicas = append(replicas, r); len(replicas) == 1 {
			r.MustOperate(t, "cluster", "init")
		} else {
			r.MustOperate(t, "cluster", "join", replicas[0].Cluster)
		}
	}
	first, third := replicas[0], replicas[2]
	first.MustOperate(t, "segment", "add", "kept")
	third.Stop(t)
	must.Succeed(t, os.Truncate(filepath.Join(third.Member.DataDir, "raft.db"), 100))

	third.Launch(t)
	if code := third.Wait(t, clusterTime); code != 11 || !strings.Contains(third.Text(process.Stderr), "the files are set aside") {
		t.Fatalf("it exits with %d: %s", code, third.Text(process.Stderr))
	}
	third.Start(t)
	eventually(t, "cp-3 has the state", func() bool {
		_, segments, _ := third.Operate(t, "segment", "list")
		return strings.Contains(segments, "kept")
	})
	third.MustOperate(t, "cluster", "status", "--wait", "--expect-replicas", "3")
	for _, args := range [][]string{{"cluster", "status"}, {"status"}} {
		for _, r := range []*process.Replica{first, third} {
			if _, shown, warned := r.Operate(t, args...); !containsAll(strings.Join(strings.Fields(shown+warned), " "), []string{"has repaired itself", "raft.db is damaged"}) {
				t.Errorf("%v at %s does not tell of the repair:\n%s%s", args, r.Member.Name, shown, warned)
			}
		}
	}
	if history := first.MustOperate(t, "audit", "list"); !strings.Contains(history, "repair replica") {
		t.Errorf("the history lacks the repair:\n%s", history)
	}
}
