package southbound

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// While the reader is held up the node drops what it cannot queue: that is no
// pause of the node's.
func TestBurstThatIsHeldUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Int32
		b := &burst{over: func() { told.Add(1) }}
		for range burstMessages + 1 {
			b.begin()
			pass(10 * burstQuiet)
			b.end()
		}
		b.begin()
		pass(10 * burstQuiet)
		if told.Load() != 0 {
			t.Error("told before it was over")
		}
		b.end()
		pass(burstQuiet)
		synctest.Wait()
		if told.Load() != 1 {
			t.Errorf("told %d times", told.Load())
		}
	})
}

func TestBurstIsForgottenOnlyBehindALaterListOfTheSameLeader(t *testing.T) {
	soon, later := time.Now().Add(time.Hour), time.Now().Add(2*time.Hour)
	for what, test := range map[string]struct {
		meanwhile func(*burst)
		kept      bool
	}{
		"a list":           {func(b *burst) { b.answered(2, soon, true) }, false},
		"no list":          {func(b *burst) { b.answered(2, soon, false) }, true},
		"an earlier list":  {func(b *burst) { b.answered(2, time.Time{}, true) }, true},
		"another leader's": {func(b *burst) { b.answered(1, soon, true) }, true},
		"a second burst":   {func(b *burst) { b.answered(2, soon, true); b.mark() }, true},
	} {
		b := &burst{}
		b.mark()
		test.meanwhile(b)
		if b.answered(2, later, false); b.happened.Load() != test.kept {
			t.Errorf("%s: the burst is kept: %v", what, !test.kept)
		}
	}
}
