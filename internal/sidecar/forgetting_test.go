package sidecar

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRoutesWaitOnlyForALongRunOfWithdrawals(t *testing.T) {
	const step = 10 * time.Millisecond
	for what, test := range map[string]struct {
		// The routes come after the first withdrawals. Then more follow, a step apart.
		first, more int
		// uplink is how long the first withdrawals wait for the replica.
		uplink, want time.Duration
	}{
		"a few":              {first: manyWithdrawals - 1},
		"many at once":       {first: manyWithdrawals, want: withdrawalPause},
		"a run that goes on": {first: manyWithdrawals, more: 55, want: 55*step + withdrawalPause},
		"a run without end":  {first: manyWithdrawals, more: 500, want: forgettingLimit},
		"a slow uplink":      {first: manyWithdrawals, uplink: 105 * step, want: 105*step + withdrawalPause},
	} {
		synctest.Test(t, func(t *testing.T) {
			var f forgetting
			began, waited := time.Now(), make(chan time.Duration, 1)
			f.begin(test.first)
			go func() {
				f.await(t.Context())
				waited <- time.Since(began)
			}()
			<-time.After(test.uplink)
			f.end()
			for range test.more {
				<-time.After(step)
				f.begin(1)
				f.end()
			}
			if got := <-waited; got != test.want {
				t.Errorf("%s: routes wait for %v, want %v", what, got, test.want)
			}
		})
	}
}

func TestWithdrawalsWithPausesAreNoRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f forgetting
		for range 3 {
			<-time.After(withdrawalPause)
			f.begin(manyWithdrawals - 1)
			f.end()
		}
		if left := f.left(); left > 0 {
			t.Errorf("routes wait for %v", left)
		}
	})
}
