//go:build drills

package drills_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// TestRepairs cuts the log of each running replica in turn, so also that of a leader. The sites must keep
// their links, and lose no message.
func TestRepairs(t *testing.T) {
	prepare(t)
	l := startLab(t, variant{drill{layout: held(three)}, mutual, standard})
	l.await("the first messages", func() bool { return time.Now().After(l.ready) && l.traffic.steady(2*time.Second) })
	for _, harm := range l.harmOf(func() error {
		for _, r := range l.replicas {
			folder := filepath.Join(l.folder, r.name)
			if err := os.Truncate(filepath.Join(folder, "raft.db"), 100); err != nil {
				return err
			}
			r.Wait(t, setupTime)
			if aside, _ := filepath.Glob(folder + "/set-aside-*"); len(aside) != 1 {
				t.Errorf("%s has set %q aside", r.name, aside)
			}
			l.start(r)
			r.WaitStdout(t, process.StartedLine, setupTime)
			l.await("three healthy voters", func() bool {
				_, err := l.ask(r, "cluster", "status", "--wait", "--expect-replicas", "3")
				return err == nil
			})
		}
		l.awaitFleet()
		return nil
	}) {
		t.Error(harm)
	}
}
