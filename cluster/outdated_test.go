package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// The other two voters run and have a leader, so a recovery would fork the cluster.
func TestOutdatedReplicaKnowsThatFromItsFirstPoll(t *testing.T) {
	for name, outdate := range map[string]func(*ensemble){
		"a removal": func(e *ensemble) { e.wantRepaired(e.withoutIdentity("b")) },
		"later starts": func(e *ensemble) {
			for range 2 {
				e.kill("c")
				waitReady(e.tb, e.start("c"))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newRepairable(t)
				image := e.liveImage("c")
				outdate(e)
				bubble.PassAndSettle(recordingTime)
				e.kill("c")
				e.dirs["c"] = image
				c := e.start("c")
				for i := range 10 {
					status := c.Status(t.Context())
					if status.QuorumLost || status.Advice == nil || status.Advice.Reason != slimcppb.Reason_REASON_REPLICA_OUTDATED {
						t.Fatalf("poll %d: the quorum is lost: %t, the advice is %v", i, status.QuorumLost, status.Advice)
					}
					bubble.PassAndSettle(150 * time.Millisecond)
				}
				e.wantRepaired(e.awaitStop("c"))
			})
		})
	}
}
