package reconciler

import (
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/southbound/dialfailure"
)

// A site that waited 8 s for one silent hub would not try the other within 5 s.
func TestRedialIsShortWhereALongOneHasProvedUseless(t *testing.T) {
	for _, c := range []struct {
		kind     dialfailure.Kind
		failures uint32
		short    bool
	}{
		{dialfailure.NoAnswer, 5, false},
		{dialfailure.Slow, 5, false},
		{dialfailure.Lookup, 5, false},
		{dialfailure.Silent, 5, true},
		{dialfailure.ProxyFails, 5, true},
		{dialfailure.Silent, longRedialEvery, false},
	} {
		if isLongRedialUseless(&fsm.Link{Failures: c.failures, FailedDial: dialfailure.Cause{Kind: c.kind}.Proto()}) != c.short {
			t.Errorf("%+v does not hold", c)
		}
	}
}
