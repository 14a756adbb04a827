package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestNobodyWaitsForALeaderOnAStoppedReplica(t *testing.T) {
	stopped := make(chan struct{})
	close(stopped)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if newLeaderWatch(time.Now(), stopped).retryUntil(ctx, func() bool { return false }) || ctx.Err() != nil {
		t.Errorf("the wait ended with the context's error %v", ctx.Err())
	}
}

// A replica stops if the state refuses its record for good, and only then.
func TestARefusedRecordStopsTheReplica(t *testing.T) {
	dir, err := datadir.Open(datadir.Options{Name: "a"})
	if err != nil {
		t.Fatal(err)
	}
	keys, err := dir.LoadKeys(nil)
	if err != nil {
		t.Fatal(err)
	}
	for refusal, want := range map[error]error{fsm.ErrReplicaRemoved: ErrRemoved, fsm.ErrEarlierStart: ErrDuplicate, fsm.ErrOldSchema: nil} {
		life := newLifetime(hclog.NewNullLogger(), dir.RecordRemoval)
		c := &recordUpdater{
			store: fsm.New(), dir: dir, keys: keys, peers: &Peers{}, life: life,
			ownRecordCommand: func() *slimcppb.RecordReplica { return &slimcppb.RecordReplica{ReplicaId: dir.ReplicaID()} },
			propose:          func(context.Context, *slimcppb.Command) (fsm.Result, error) { return fsm.Result{Err: refusal}, nil },
		}
		if recorded := c.proposeRecord(t.Context()); recorded || !errors.Is(life.failure(), want) {
			t.Errorf("%v: recorded %t, stopped with %v", refusal, recorded, life.failure())
		}
	}
}
