package housekeeping

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
)

func TestTombstoneWaitsForItsConfirmationButNotForEver(t *testing.T) {
	for confirmed, want := range map[bool]time.Duration{true: 4 * time.Second, false: confirmTimeout} {
		synctest.Test(t, func(t *testing.T) {
			log, link := statetest.NewLinked(t, &slimcppb.Graces{TombstoneMs: 4000})
			go New(Options{Store: log.Store, Propose: log.Propose, Logger: hclog.NewNullLogger()}).Run(t.Context())
			withdrawal := []*slimcppb.NameChange{{Name: statetest.Name.Proto(), Withdraw: true}}
			log.MustApply(&slimcppb.Announce{Session: statetest.Session(link.DestNode), Sequence: 3, Changes: withdrawal})
			if confirmed {
				log.MustApply(&slimcppb.NodeReconciled{NodeId: link.SourceNode, Session: statetest.Session(link.SourceNode), Index: log.View().Index()})
			}
			<-time.After(want)
			_, before := log.View().LastTombstone(statetest.Name)
			<-time.After(2 * time.Second)
			if _, after := log.View().LastTombstone(statetest.Name); !before || after {
				t.Errorf("confirmed: %v: the tombstone is there after %v: %v, and 2 s later: %v", confirmed, want, before, after)
			}
		})
	}
}
