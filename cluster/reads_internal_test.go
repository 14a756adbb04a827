package cluster

import (
	"context"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// A leadership may begin while a follower asks for a read index. The answer is an index or
// an error: with index 0 the follower would serve whatever it has.
func TestAReadIndexIsNeverZero(t *testing.T) {
	suite.Heavy(t) // and it needs two processors
	replica, err := Open(t.Context(), Options{Name: "a"}, fsm.New(), hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = replica.Shutdown(context.Background()) }()
	if err := replica.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	leadership := replica.leader.leadership
	_, term := leadership.leadingTerm()
	ctx, cancel := context.WithCancel(t.Context())
	var flipping sync.WaitGroup
	defer flipping.Wait()
	defer cancel()
	flipping.Go(func() {
		for ctx.Err() == nil {
			leadership.mu.Lock()
			leadership.term ^= term
			leadership.mu.Unlock()
		}
	})
	impatient, stop := context.WithCancel(ctx)
	stop() // no call waits for a confirmation, so that there are many
	for range 200_000 {
		if index, _, err := replica.reader.readIndex(impatient); index == 0 && err == nil {
			t.Fatal("index 0 and no error")
		}
	}
}
