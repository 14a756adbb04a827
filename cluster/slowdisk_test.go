package cluster

import (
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
		const slow, quick = 2 * time.Second, 900 * time.Millisecond
		noted := ""
		for _, delay := range []time.Duration{quick, slow, quick, slow, quick, quick, slow} {
			_ = timedLogs{lateLogs{delay: delay}, &times}.StoreLogs(nil)
			noted += map[bool]string{true: "!", false: "."}[strings.Contains(times.slowDiskNote(), "up to 2 s")]
		}
		if <-time.After(16 * time.Minute); noted != "...!!.!" || times.slowDiskNote() != "" {
			t.Errorf("the notes were %s, and in an idle cluster %q stays", noted, times.slowDiskNote())
		}
	})
}
