//go:build e2e

package e2e_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// advertising returns a member that advertises its southbound port.
func advertising(t *testing.T, name string) process.Member {
	t.Helper()
	address := process.Loopback(process.FreePort(t))
	return process.Member{
		Name: name, Southbound: address,
		Section: fmt.Sprintf("insecure: true, autopilot: {stabilization_time: 300ms}, site_address: %q", address),
	}
}

// waitLearnt waits until the sidecar's file has these addresses and no others.
func (n *heldNode) waitLearnt(t *testing.T, want ...string) {
	t.Helper()
	observer.Eventually(t, "the saved list", func(context.Context) error {
		text, _ := os.ReadFile(filepath.Join(n.dir, "replicas.json"))
		var got []string
		for _, match := range regexp.MustCompile(`"address":"(.*?)"`).FindAllSubmatch(text, -1) {
			got = append(got, string(match[1]))
		}
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			return fmt.Errorf("it has %v, not %v", got, want)
		}
		return nil
	})
}

// waitSaid waits until the output of a command has a text, or no longer has it.
func waitSaid(t *testing.T, replica *process.Replica, command, text string, wanted bool) {
	t.Helper()
	observer.Eventually(t, command, func(context.Context) error {
		code, stdout, stderr := replica.Operate(t, strings.Fields(command)...)
		if code != 0 || strings.Contains(process.Unwrapped(stdout), text) != wanted {
			return fmt.Errorf("%q should be there: %v; exit code %d:\n%s%s", text, wanted, code, stdout, stderr)
		}
		return nil
	})
}

func TestSiteFollowsTheMembersOfItsCluster(t *testing.T) {
	t.Parallel()
	first := process.Form(t, binaries, advertising(t, "cp-1"))[0]
	settings := fmt.Sprintf("controller: {endpoint: %q}", "http://"+first.Southbound)
	site := startHeld(t, simulator.NewNetwork(simulator.NetworkOptions{}), "a", settings)
	site.waitLearnt(t, first.Southbound)

	// The cluster grows while the list cannot be written. Each replica names the sidecar, and its version.
	saved := filepath.Join(site.dir, "replicas.json")
	must.Value(0, os.Remove(saved))
	must.Value(0, os.Mkdir(saved, 0o700))
	second, third := process.StartMember(t, binaries, advertising(t, "cp-2")), process.StartMember(t, binaries, advertising(t, "cp-3"))
	for _, added := range []*process.Replica{second, third} {
		added.MustOperate(t, "cluster", "join", first.Cluster)
	}
	_, version, _ := process.Run(t, process.Spec{Name: "version", Path: binaries.Path("slim-cp"), Args: []string{"version"}}, time.Minute)
	release := regexp.MustCompile(`\d+\.\d+\.\d+`).FindString(version)
	for _, replica := range []*process.Replica{first, third} {
		waitSaid(t, replica, "status", "the sidecar of node a/n cannot write", true)
		waitSaid(t, replica, "node list -o wide", release, true)
		waitSaid(t, replica, "node show a/n", "yes, version "+release, true)
	}
	must.Value(0, os.Remove(saved))
	site.waitLearnt(t, first.Southbound, second.Southbound, third.Southbound)
	waitSaid(t, third, "status", "cannot write", false)
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	second.MustOperate(t, "snapshot", "save", snapshot)

	// The only configured replica dies, and the sidecar restarts.
	first.Kill(t)
	site.waitMetric(t, "attachments_total", 2)
	site.sidecar.Kill(t)
	site.startSidecar(t, settings)
	site.waitMetric(t, "attached", 1)

	second.MustOperate(t, "cluster", "remove", "cp-1")
	site.waitLearnt(t, second.Southbound, third.Southbound)

	// The snapshot knows the removed replica, and must not bring its address back.
	second.MustOperate(t, "snapshot", "restore", snapshot)
	moved, elsewhere := third.Member, process.Loopback(process.FreePort(t))
	moved.Section = strings.Replace(moved.Section, third.Southbound, elsewhere, 1)
	third.Configure(t, moved)
	third.Signal(t, syscall.SIGHUP)
	site.waitLearnt(t, second.Southbound, elsewhere)
}
