package reconciler

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// Pods with fresh ids come and go in a group that stays.
func TestAbsencesOfDepartedNodesAreDropped(t *testing.T) {
	suite.Long(t)
	synctest.Test(t, func(t *testing.T) {
		log := &lone{t: t, store: fsm.New()}
		log.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.SchemaVersion}}})
		log.register(time.Now(), "a", "stays")
		l, stop := log.lead()
		defer stop()
		for i := range 50 {
			session := log.register(time.Now(), "a", fmt.Sprint("pod", i))
			log.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_SessionLost{SessionLost: &slimcppb.SessionLost{
				Session: session, Reason: slimcppb.LossReason_LOSS_REASON_ENDED,
			}}})
			wait(time.Minute)
		}
		group, _ := log.store.View().Group("a")
		if l.liveness.AbsenceCount() > 0 {
			t.Errorf("%d node is present, and %d absences are kept", group.Present, l.liveness.AbsenceCount())
		}
	})
}
