package southbound

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// While the reader is held up the node drops what it cannot queue: that is no
// pause of the node's.
func TestBurstThatIsHeldUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Int32
		b := &burstDetector{onBurst: func() { told.Add(1) }}
		for range burstMessages + 1 {
			b.beginMessage()
			bubble.Pass(10 * burstQuiet)
			b.endMessage()
		}
		b.beginMessage()
		bubble.Pass(10 * burstQuiet)
		if told.Load() != 0 {
			t.Error("told before it was over")
		}
		b.endMessage()
		bubble.Pass(burstQuiet)
		synctest.Wait()
		if told.Load() != 1 {
			t.Errorf("told %d times", told.Load())
		}
	})
}

func TestBurstIsForgottenOnlyBehindALaterListOfTheSameLeader(t *testing.T) {
	soon, later := time.Now().Add(time.Hour), time.Now().Add(2*time.Hour)
	for what, test := range map[string]struct {
		meanwhile func(*burstDetector)
		kept      bool
	}{
		"a list":           {func(b *burstDetector) { b.onCallAnswered(2, soon, true) }, false},
		"no list":          {func(b *burstDetector) { b.onCallAnswered(2, soon, false) }, true},
		"an earlier list":  {func(b *burstDetector) { b.onCallAnswered(2, time.Time{}, true) }, true},
		"another leader's": {func(b *burstDetector) { b.onCallAnswered(1, soon, true) }, true},
		"a second burst":   {func(b *burstDetector) { b.onCallAnswered(2, soon, true); b.requireRouteListCheck() }, true},
	} {
		b := &burstDetector{}
		b.requireRouteListCheck()
		test.meanwhile(b)
		if b.onCallAnswered(2, later, false); b.needsRouteListCheck.Load() != test.kept {
			t.Errorf("%s: the burst is kept: %v", what, !test.kept)
		}
	}
}

// Agents that come and go leave a node no pause of a second.
func TestBurstsOfANodeWithChurn(t *testing.T) {
	for what, test := range map[string]struct {
		atOnce    int
		gap, time time.Duration
		pause     time.Duration
		want      int32
	}{
		"steady churn is no burst":      {gap: 50 * time.Millisecond, time: time.Minute, pause: time.Minute},
		"a burst ends amid churn":       {atOnce: 128, gap: 50 * time.Millisecond, time: 4 * time.Second, want: 1},
		"a burst without end is told":   {gap: 10 * time.Millisecond, time: 150 * time.Second, want: 2},
		"and once more when it is over": {gap: 10 * time.Millisecond, time: 150 * time.Second, pause: time.Minute, want: 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			var told atomic.Int32
			b := &burstDetector{onBurst: func() { told.Add(1) }}
			hear(b, test.atOnce, 0)
			hear(b, int(test.time/test.gap), test.gap)
			bubble.Pass(test.pause)
			synctest.Wait()
			if told.Load() != test.want {
				t.Errorf("%s: told %d times, want %d", what, told.Load(), test.want)
			}
		})
	}
}

// Announcements bunch up behind a long list. If each bunch caused another list, that would never end.
func TestBurstsAmidChurnAreToldOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Int32
		b := &burstDetector{onBurst: func() { told.Add(1) }}
		wantTold := func(when string, want int32) {
			if synctest.Wait(); told.Load() != want {
				t.Errorf("%s: told %d times, want %d", when, told.Load(), want)
			}
		}
		for range 5 {
			hear(b, 80, 0)
			hear(b, 50, 100*time.Millisecond)
		}
		wantTold("after five bursts", 1)
		hear(b, 400, 100*time.Millisecond)
		wantTold("a minute after the first", 2)
		hear(b, 80, 0)
		bubble.Pass(burstQuiet)
		wantTold("after a burst and a pause", 3)
	})
}

func TestABurstIsNoticedWheneverItBegins(t *testing.T) {
	for earlier := range 20 {
		synctest.Test(t, func(t *testing.T) {
			b := &burstDetector{onBurst: func() {}}
			hear(b, earlier, 100*time.Millisecond)
			hear(b, burstMessages+1, 15*time.Millisecond)
			if !b.needsRouteListCheck.Load() {
				t.Errorf("not after %d slow messages", earlier)
			}
		})
	}
}

func hear(b *burstDetector, messages int, gap time.Duration) {
	for range messages {
		b.beginMessage()
		b.endMessage()
		bubble.Pass(gap)
	}
}

func TestALaterBurstIsNotTakenForALongOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Int32
		b := &burstDetector{onBurst: func() { told.Add(1) }}
		for range 2 {
			hear(b, burstMessages+1, 0)
			bubble.Pass(2 * burstReportInterval)
		}
		if told.Load() != 2 {
			t.Errorf("two bursts are told %d times", told.Load())
		}
	})
}

// Otherwise the next leader would not look for the names that the node has dropped.
func TestBurstIsKeptUntilAListHasHadTimeToBeCommitted(t *testing.T) {
	for what, test := range map[string]struct {
		list Answer
		age  time.Duration
		kept bool
	}{
		"an old list":   {Answer{}, correctionCommitTime, false},
		"a recent list": {Answer{}, correctionCommitTime - time.Second, true},
		"a failed list": {Answer{Err: context.DeadlineExceeded}, correctionCommitTime, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, ignore := &burstDetector{}, func(Answer) {}
			b.requireRouteListCheck()
			bubble.Pass(time.Second)
			b.observeCallAnswer(Call{Brief: true, ListRoutes: true}, ignore)(test.list)
			bubble.Pass(test.age)
			b.observeCallAnswer(Call{Brief: true}, ignore)(Answer{})
			if b.needsRouteListCheck.Load() != test.kept {
				t.Errorf("%s: the burst is kept: %v", what, !test.kept)
			}
		})
	}
}
