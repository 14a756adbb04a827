package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

type lateLogs struct {
	raft.LogStore
	delay time.Duration
}

func (s lateLogs) StoreLogs([]*raft.Log) error { <-time.After(s.delay); return nil }

func TestSlowDiskGetsANoteWhileItIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var times logWriteTimes
		const verySlow, slow, quick = 2 * time.Second, 200 * time.Millisecond, 199 * time.Millisecond
		noted := ""
		for _, delay := range []time.Duration{quick, verySlow, quick, verySlow, quick, quick, quick, slow, slow, quick, slow} {
			_ = timedLogs{lateLogs{delay: delay}, &times}.StoreLogs(nil)
			noted += map[bool]string{true: "!", false: "."}[strings.Contains(times.slowDiskNote(), fmt.Sprintf("up to %.1f s", slices.Max(times.durations[:]).Seconds()))]
		}
		if <-time.After(16 * time.Minute); noted != "...!!.....!" || times.slowDiskNote() != "" {
			t.Errorf("the notes were %s, and in an idle cluster %q stays", noted, times.slowDiskNote())
		}
	})
}
