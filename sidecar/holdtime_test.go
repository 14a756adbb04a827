package sidecar

import (
	"bytes"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestHoldTimeWarnsAtHalfTimeAndReleasesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		var mu sync.Mutex
		var releases atomic.Int32
		h := &holdTimer{log: hclog.New(&hclog.LoggerOptions{Output: &log, Mutex: &mu}), releaseLinks: func() { releases.Add(1) }}
		after := func(d time.Duration, warnings int, released int32) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			if got := strings.Count(log.String(), "[WARN]"); got != warnings || releases.Load() != released {
				t.Fatalf("%d warnings and %d releases:\n%s", got, releases.Load(), &log)
			}
		}
		h.setAttached(time.Hour)
		h.setDetached()
		after(29*time.Minute, 0, 0)
		h.setAttached(time.Hour) // The time begins anew.
		h.setDetached()
		after(29*time.Minute, 0, 0)
		h.setDetached() // A further failure does not restart it.
		after(time.Minute, 1, 0)
		after(30*time.Minute, 1, 1)
		h.releaseOnce("evicted")
		after(time.Hour, 1, 1)
	})
}
