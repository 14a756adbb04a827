package dialfailure

import (
	"math"
	"testing"
	"time"
)

func TestDialsBackOff(t *testing.T) {
	want := []time.Duration{1, 2, 4, 8, 16, 32, 60, 60, 60}
	for i, seconds := range want {
		if delay := BackOff(uint32(i + 1)); delay != seconds*time.Second {
			t.Errorf("%v after failure %d, want %v", delay, i+1, seconds*time.Second)
		}
	}
	if none, most := BackOff(0), BackOff(math.MaxUint32); none != time.Second || most != time.Minute {
		t.Errorf("%v without a failure, and %v after the most", none, most)
	}
}
