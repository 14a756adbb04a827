package sidecar

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/sidecar/ledger"
)

func TestRoutesWaitOnlyForALongRunOfWithdrawals(t *testing.T) {
	const step = 10 * time.Millisecond
	for what, test := range map[string]struct {
		// The routes come after the first withdrawals. Then more follow, a step apart.
		first, more int
		// uplink is how long the first withdrawals wait for the replica.
		uplink, want time.Duration
	}{
		"a few":              {first: longRunWithdrawals - 1},
		"many at once":       {first: longRunWithdrawals, want: withdrawalPause},
		"a run that goes on": {first: longRunWithdrawals, more: 55, want: 55*step + withdrawalPause},
		"a run without end":  {first: longRunWithdrawals, more: 500, want: maxCommandDelay},
		"a slow uplink":      {first: longRunWithdrawals, uplink: 105 * step, want: 105*step + withdrawalPause},
	} {
		synctest.Test(t, func(t *testing.T) {
			var f withdrawalRun
			began, waited := time.Now(), make(chan time.Duration, 1)
			f.beginForwarding(test.first)
			go func() {
				f.awaitEnd(t.Context())
				waited <- time.Since(began)
			}()
			<-time.After(test.uplink)
			f.endForwarding()
			for range test.more {
				<-time.After(step)
				f.beginForwarding(1)
				f.endForwarding()
			}
			if got := <-waited; got != test.want {
				t.Errorf("%s: routes wait for %v, want %v", what, got, test.want)
			}
		})
	}
}

func TestWithdrawalsWithPausesAreNoRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f withdrawalRun
		for range 3 {
			<-time.After(withdrawalPause)
			f.beginForwarding(longRunWithdrawals - 1)
			f.endForwarding()
		}
		if left := f.timeUntilEnd(); left > 0 {
			t.Errorf("routes wait for %v", left)
		}
	})
}

// slowReplica takes a second to read each message.
type slowReplica struct {
	controllerpb.ControllerService_OpenControlChannelClient
}

func (slowReplica) Send(*message) error {
	<-time.After(time.Second)
	return nil
}

// The sidecar reads no further withdrawal while one waits for the replica, so that time is no pause.
func TestARunOfWithdrawalsLastsWhileTheReplicaDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{sidecar: &Sidecar{}, ledger: ledger.New()}
		n.currentUplink.Store(&uplink{stream: slowReplica{}, ownListRequestID: "list", onAnnounce: func() {}})
		notice := &controllerpb.ConfigurationCommand{}
		for i := range longRunWithdrawals {
			name := fsm.Name{C0: "far", C1: "b", C2: strconv.Itoa(i)}
			notice.RoutesToDelete = append(notice.RoutesToDelete, &controllerpb.Route{Name: name.Wire()})
		}
		n.handleNotice(noticeMessage(notice))
		if left := n.withdrawalRun.timeUntilEnd(); left != withdrawalPause {
			t.Errorf("routes wait for %v after the replica has read the notice, want %v", left, withdrawalPause)
		}
	})
}
