//go:build drills

package drills_test

import (
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// clock is the time of the programs that were started with its env. A nil clock is the true time.
// Go reads the time without the C library, so replicas and sidecars cannot be given one.
type clock struct {
	t       testing.TB
	library string
	file    *os.File
}

func newClock(l *lab) *clock {
	file, err := os.Create(filepath.Join(l.folder, "clock"))
	must.Succeed(l.t, err)
	l.t.Cleanup(func() { must.Succeed(l.t, file.Close()) })
	c := &clock{t: l.t, library: filepath.Join(l.folder, "clock.so"), file: file}
	if out, err := exec.CommandContext(l.t.Context(), "cc", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-o", c.library, "testdata/clock.c").CombinedOutput(); err != nil {
		l.t.Fatalf("cc: %v\n%s", err, out)
	}
	c.setAhead(0)
	return c
}

// env begins a command line. Further variables may follow it.
func (c *clock) env() []string {
	if c == nil {
		return []string{"env"}
	}
	return []string{"env", "LD_PRELOAD=" + c.library, "CLOCK_AHEAD=" + c.file.Name()}
}

func (c *clock) setAhead(by time.Duration) {
	_, err := c.file.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(by/time.Second)), 0)
	must.Succeed(c.t, err)
}
