package push

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/dialfailure"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// A site that waited 8 s for one silent hub would not try the other within 5 s.
func TestRedialIsShortWhereALongOneHasProvedUseless(t *testing.T) {
	for _, c := range []struct {
		kind     dialfailure.Kind
		failures uint32
		want     time.Duration
	}{
		{dialfailure.NoAnswer, 5, redialTimeout},
		{dialfailure.Slow, 5, redialTimeout},
		{dialfailure.Lookup, 5, redialTimeout},
		{dialfailure.Silent, 5, connectTimeout},
		{dialfailure.ProxyFails, 5, connectTimeout},
		{dialfailure.Silent, longRedialEvery, redialTimeout},
	} {
		if got := dialTimeout(&fsm.Link{Failures: c.failures, StatusMessage: c.kind.Message("no")}, nil); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestSlowTestLeavesTheOperatorsTimeout(t *testing.T) {
	if got := AfterSlowTest(&slimcppb.EnforcedConnection{TimeoutMs: new(uint32(20_000))}).GetTimeoutMs(); got != 20_000 {
		t.Errorf("the timeout is %d ms", got)
	}
}
