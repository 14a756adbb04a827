package sidecar

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/sidecar/links/outbox"
	"github.com/slim-cp/slim-cp/sidecar/links/traffic"
)

func TestBacklogIsAwaitedWhileItMoves(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		// The queue moves so many bytes a second for a time, and stays queued for another.
		rate                uint64
		moves, queued, want time.Duration
		left                string
		// Messages stay in the outbox for a time, and have waited for so long.
		inOutbox, wait time.Duration
	}{
		"no queue":         {want: s / 2},
		"stray messages":   {rate: 2000, moves: time.Hour, want: s / 2},
		"a slow line":      {rate: 32_000, moves: 50 * s, queued: 50 * s, want: 53 * s},
		"a stalled queue":  {queued: time.Hour, want: 3 * s, left: "rome"},
		"an endless queue": {rate: 32_000, moves: time.Hour, queued: time.Hour, want: 80 * s, left: "rome"},

		"the hub's own messages":     {inOutbox: time.Hour, wait: s / 10, want: s / 2},
		"a site that wakes up":       {inOutbox: 20 * s, wait: 9 * s, want: 22500 * time.Millisecond},
		"a site that hangs for good": {inOutbox: time.Hour, wait: 9 * s, want: 80 * s, left: "rome (7 in its outbox, 2.0 MiB)"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), StepAsideLimit)
			defer cancel()
			began := time.Now()
			left := awaitBacklog(ctx, func() map[string]traffic.Transit {
				age := time.Since(began)
				rome := traffic.Transit{Bytes: c.rate * uint64(min(age, c.moves)/s), HasQueuedMessages: age < c.queued}
				if age < c.inOutbox {
					rome.Outbox = outbox.State{Messages: 7, Bytes: 2 << 20, Wait: c.wait}
				}
				return map[string]traffic.Transit{"paris": {}, "rome": rome}
			})
			if took := time.Since(began); took != c.want || strings.Join(left, " ") != c.left {
				t.Errorf("%s: after %v, %q are left", name, took, left)
			}
		})
	}
}

func TestBacklogIsNamedWhenNoTimeIsLeft(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	left := awaitBacklog(ctx, func() map[string]traffic.Transit {
		return map[string]traffic.Transit{"paris": {}, "rome": {Outbox: outbox.State{Messages: 7, Bytes: 900, Wait: time.Minute}}}
	})
	if got := strings.Join(left, " "); got != "rome (7 in its outbox, 900 B)" {
		t.Errorf("%q are left", got)
	}
}
