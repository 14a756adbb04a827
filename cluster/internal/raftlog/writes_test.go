package raftlog

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func take(times *WriteTimes, took time.Duration) {
	_ = times.measure(0, time.Hour, nil, func() error { <-time.After(took); return nil })
}

func TestSlowDiskGetsANoteWhileItIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var times WriteTimes
		const verySlow, slow, quick = 2 * time.Second, 200 * time.Millisecond, 199 * time.Millisecond
		noted := ""
		for _, delay := range []time.Duration{quick, verySlow, quick, verySlow, quick, quick, quick, slow, slow, quick, slow} {
			take(&times, delay)
			longest := fmt.Sprintf("up to %.1f s", slices.Max(times.durations[:]).Seconds())
			noted += map[bool]string{true: "!", false: "."}[strings.Contains(times.SlowNote(), longest)]
		}
		if <-time.After(16 * time.Minute); noted != "...!!.....!" || times.SlowNote() != "" {
			t.Errorf("the notes were %s, and in an idle cluster %q stays", noted, times.SlowNote())
		}
	})
}

func TestWriteTimesIncludeTheWriteUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var times WriteTimes
		go take(&times, 4*time.Second)
		if <-time.After(3 * time.Second); times.Latest() != 3*time.Second {
			t.Errorf("the latest write takes %s", times.Latest())
		}
		<-time.After(time.Minute)
	})
}

func TestAStopwatchLeavesOutAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		watch := stopwatch{readAt: time.Now()}
		if <-time.After(12 * time.Second); watch.read() != 2*writeTick {
			t.Errorf("it shows %s", watch.read())
		}
	})
}
