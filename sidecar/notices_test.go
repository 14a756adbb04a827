package sidecar

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// numberedReplica notes the numbers of the notices that it gets.
type numberedReplica struct {
	controllerpb.ControllerService_OpenControlChannelClient
	mu      sync.Mutex
	numbers []uint64
}

func (r *numberedReplica) Send(m *message) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.numbers = append(r.numbers, note.Of(m.GetConfigCommand()).GetNotice().GetNumber())
	return nil
}

func TestOnlyTheLastWithheldNoticeIsPassedAndInItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replica := &numberedReplica{}
		up := &uplink{stream: replica, ownListRequestID: "list", usesSequenceNumbers: true, onAnnounce: func() {}}
		notice := func() *message { return noticeMessage(&controllerpb.ConfigurationCommand{}) }
		expectAfter := func(wait time.Duration, want ...uint64) {
			t.Helper()
			<-time.After(wait)
			synctest.Wait()
			replica.mu.Lock()
			defer replica.mu.Unlock()
			if !slices.Equal(replica.numbers, want) {
				t.Fatalf("the replica has got the notices %v, want %v", replica.numbers, want)
			}
		}
		for number := range uint64(3) {
			up.withholdWithdrawal(notice(), number+1)
			expectAfter(withdrawalPause - time.Millisecond)
		}
		expectAfter(time.Millisecond, 3)
		up.withholdWithdrawal(notice(), 4)
		up.withholdWithdrawal(notice(), 5)
		up.forwardNotice(notice(), 6)
		expectAfter(0, 3, 5, 6)
		expectAfter(time.Minute, 3, 5, 6)
		up.withholdWithdrawal(notice(), 7)
		expectAfter(withdrawalPause, 3, 5, 6, 7)
	})
}
