package sleep_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

func TestAlignedTicksComeTogetherAndKeepTheirInterval(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ start, interval, first time.Duration }{
		{0, 500 * ms, 500 * ms}, {30 * ms, 250 * ms, 500 * ms}, {260 * ms, time.Second, 1500 * ms}, {30 * ms, 300 * ms, 330 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			<-time.After(c.start)
			ticks := sleep.AlignedTicks(c.interval)
			for i := range time.Duration(3) {
				if at := (<-ticks).Sub(began); at != c.first+i*c.interval {
					t.Errorf("%+v: tick %d comes after %v", c, i+1, at)
				}
			}
		})
	}
}
