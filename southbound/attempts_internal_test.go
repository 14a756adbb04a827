package southbound

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// The text of an expired token's refusal may change with every attempt.
func TestAttemptsWithChangingReasonsLeaveLogLinesForOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := newAttemptTracker()
		for i := range 2 * newReasonBurst {
			tracker.record(&slimcppb.Lockout{NodeId: "a/n", Reason: fmt.Sprint(i)}, "")
		}
		if !tracker.record(&slimcppb.Lockout{NodeId: "a/other"}, "").isLogged {
			t.Error("the first attempt of another node is not logged")
		}
	})
}

func TestAttemptsOfAFurtherNodeAreRememberedOnceOthersHaveStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := newAttemptTracker()
		isRemembered := func(id string) bool {
			tracker.record(&slimcppb.Lockout{NodeId: id}, "")
			return tracker.record(&slimcppb.Lockout{NodeId: id}, "").isRepeat
		}
		for i := range maxAttemptSeries {
			tracker.record(&slimcppb.Lockout{NodeId: fmt.Sprint("a/", i)}, "")
		}
		if isRemembered("a/further") {
			t.Error("a full tracker remembers a further node")
		}
		bubble.Pass(maxRetryGap + time.Second)
		if !isRemembered("a/further") {
			t.Error("nodes that have stopped keep a further one out")
		}
	})
}
