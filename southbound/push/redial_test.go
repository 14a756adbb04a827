package push

import (
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestOperatorsTimeoutOutranksWhatDialsHaveShown(t *testing.T) {
	failed, given := &fsm.Link{Failures: 5}, &slimcppb.EnforcedConnection{TimeoutMs: new(uint32(20_000))}
	if short, long := dialTimeout(failed, ShortRedial(nil)), dialTimeout(&fsm.Link{}, AfterSlowTest(nil)); short != connectTimeout || long != redialTimeout {
		t.Errorf("without a setting, the timeouts are %v and %v", short, long)
	}
	if short, long := ShortRedial(given).GetTimeoutMs(), AfterSlowTest(given).GetTimeoutMs(); short != 20_000 || long != 20_000 {
		t.Errorf("with one, they are %d and %d ms", short, long)
	}
}
