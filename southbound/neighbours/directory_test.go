package neighbours

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/cluster/keyring"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestListIsOfferedUntilTheStreamHasCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		directory := New(fsm.New().View, keyring.Keyring{})
		go directory.Run(t.Context())
		var offers atomic.Int32
		directory.Watch(t.Context(), Audience{Group: "hub"}, func(*slimcppb.NeighbourList) bool { return offers.Add(1) >= 4 })
		<-time.After(10 * refreshInterval)
		if got := offers.Load(); got != 4 {
			t.Errorf("the list was offered %d times, want 4", got)
		}
	})
}
