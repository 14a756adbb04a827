package datadir

import (
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestOnlyANewerGenerationPassesForADroppedRestore(t *testing.T) {
	for _, c := range []struct {
		dropped, leaders uint64
		passes           bool
	}{{2, 1, true}, {2, 2, true}, {1, 1, false}, {2, 3, false}, {0, 1, false}} {
		if lacks, err := (&Dir{}).Lacks(&slimcppb.Witness{DroppedGeneration: &c.dropped}, c.leaders); err != nil || (lacks == "") != c.passes {
			t.Errorf("%+v: %q, %v", c, lacks, err)
		}
	}
}
