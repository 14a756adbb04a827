package sidecar

import (
	"sync"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// This file forwards the node's notices (its announcements and withdrawals) to a replica. It drops the
// withdrawals that only result from the loss of a link (protocol H16). When a hub crashes, 200 sites
// with 10,000 names would send two million of those.
//
// The last such withdrawal is still forwarded, so that the leader requests the node's route list once
// the withdrawals are over. That is needed because a node drops announcements while its queue is full
// of withdrawals, and only the route list shows those names.

// noticeState is an uplink's state for forwarding the node's announcements and withdrawals.
type noticeState struct {
	// mu is held while an announcement or withdrawal is sent, so that they keep their order.
	mu sync.Mutex
	// withheldWithdrawal is the latest withdrawal that has not been forwarded, or nil.
	withheldWithdrawal *message
	// withheldNumber is the withheld withdrawal's sequence number in the ledger.
	withheldNumber uint64
	// flushTimer forwards the withheld withdrawal if no other follows within withdrawalPause. It is nil
	// until first used.
	flushTimer *time.Timer
}

// forwardNotice sends m, an announcement or withdrawal, to the replica. A withheld withdrawal goes
// first, since otherwise it could withdraw a name that the node has just announced.
func (u *uplink) forwardNotice(m *message, number uint64) {
	u.notices.mu.Lock()
	defer u.notices.mu.Unlock()
	u.flushWithdrawalLocked()
	u.sendNoticeLocked(m, number)
}

// withholdWithdrawal buffers a withdrawal instead of sending it, and drops the previously buffered one.
func (u *uplink) withholdWithdrawal(m *message, number uint64) {
	u.notices.mu.Lock()
	defer u.notices.mu.Unlock()
	u.notices.withheldWithdrawal, u.notices.withheldNumber = m, number
	if u.notices.flushTimer == nil {
		u.notices.flushTimer = time.AfterFunc(withdrawalPause, u.flushWithdrawal)
	} else {
		u.notices.flushTimer.Reset(withdrawalPause)
	}
}

func (u *uplink) flushWithdrawal() {
	u.notices.mu.Lock()
	defer u.notices.mu.Unlock()
	u.flushWithdrawalLocked()
}

// flushWithdrawalLocked sends the withheld withdrawal, if any. The caller holds notices.mu.
func (u *uplink) flushWithdrawalLocked() {
	if m := u.notices.withheldWithdrawal; m != nil {
		u.notices.withheldWithdrawal = nil
		u.sendNoticeLocked(m, u.notices.withheldNumber)
	}
}

// sendNoticeLocked sends an announcement or withdrawal to the replica, with its sequence number if the
// replica acknowledges such numbers. The caller holds notices.mu.
func (u *uplink) sendNoticeLocked(m *message, number uint64) {
	if u.usesSequenceNumbers {
		note.Attach(m.GetConfigCommand(), &slimcppb.SidecarNote{Notice: &slimcppb.Notice{Number: number, Resumed: u.resumedFromLedger}})
	}
	u.send(m)
}
