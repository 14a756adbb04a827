package watch_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/watch"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestEventsFollowAClockThatIsSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := fsm.New()
		history := watch.New(store)
		go history.Run(t.Context())
		apply := func(ahead time.Duration, command *slimcppb.Command) {
			command.Generation = 1
			command.Schema, command.Term, command.TimeUnixNanos = store.View().ActiveSchema(), 1, time.Now().Add(ahead).UnixNano()
			if err := store.Apply(store.View().Index()+1, 1, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0].Err; err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Second)
		}
		apply(0, &slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.SchemaVersion}}})
		elected := time.Now()
		apply(9*time.Hour, &slimcppb.Command{Payload: &slimcppb.Command_LeaderStarted{LeaderStarted: &slimcppb.LeaderStarted{Term: 1, ReplicaId: "r", BootId: "b"}}})
		held := history.Recent()[0]
		apply(0, &slimcppb.Command{Payload: &slimcppb.Command_SetClockBack{SetClockBack: &slimcppb.SetClockBack{}}})
		if got := history.Recent()[0]; got.GetTimeUnixNanos() != elected.UnixNano() || got == held {
			t.Errorf("the election was at %v, and its event is %v", elected.UnixNano(), got)
		}
	})
}
