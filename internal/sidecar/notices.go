package sidecar

import (
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file passes the node's notices to a replica, without the withdrawals that only repeat the loss of a link
// (protocol H16). When a hub crashes, 200 sites with 10,000 names would send two million of those.
//
// The last one of them is passed all the same, so that the leader reads the node's lists once the node is done. A node
// drops announcements while its queue is full of withdrawals, and only its route list shows those names.

// notices has what an uplink knows between two notices.
type notices struct {
	// mu is held while one is sent, so that they keep their order.
	mu sync.Mutex
	// withheld is the latest withdrawal that has not been passed, or nil, and number is its number in the ledger.
	withheld *message
	number   uint64
	// pause passes that withdrawal when no further one has come. It is nil until the first.
	pause *time.Timer
}

// passNotice sends a notice behind the one that is withheld. The opposite order could end a name that the node has
// just announced.
func (u *uplink) passNotice(m *message, number uint64) {
	u.notices.mu.Lock()
	defer u.notices.mu.Unlock()
	u.sendWithheld()
	u.sendNotice(m, number)
}

// withhold keeps a withdrawal in place of the one before, which is dropped.
func (u *uplink) withhold(m *message, number uint64) {
	u.notices.mu.Lock()
	defer u.notices.mu.Unlock()
	u.notices.withheld, u.notices.number = m, number
	if u.notices.pause == nil {
		u.notices.pause = time.AfterFunc(withdrawalPause, u.passWithheld)
	} else {
		u.notices.pause.Reset(withdrawalPause)
	}
}

func (u *uplink) passWithheld() {
	u.notices.mu.Lock()
	defer u.notices.mu.Unlock()
	u.sendWithheld()
}

// sendWithheld needs notices.mu.
func (u *uplink) sendWithheld() {
	if m := u.notices.withheld; m != nil {
		u.notices.withheld = nil
		u.sendNotice(m, u.notices.number)
	}
}

// sendNotice needs notices.mu.
func (u *uplink) sendNotice(m *message, number uint64) {
	if u.numbers {
		note.Attach(m.GetConfigCommand(), &slimcppb.SidecarNote{Notice: &slimcppb.Notice{Number: number, Resumed: u.resumed}})
	}
	u.pass(m)
}
