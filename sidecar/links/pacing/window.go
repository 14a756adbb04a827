package pacing

import (
	"sync"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

// initialWindow is HTTP/2's initial flow-control window. A sender may always be ahead by that many bytes.
const initialWindow = frames.InitialWindow

// window decides how much of the receiver's flow-control credit is released to a sender. The sender's
// window equals the bytes that it has delivered in two periods, so it can grow even if a round trip
// takes that long.
type window struct {
	mu sync.Mutex
	// grantedCredit is the sender's flow-control credit in bytes, including what it has spent on data
	// still in flight. withheldCredit is the credit from the receiver that has not been released to the
	// sender yet.
	grantedCredit, withheldCredit int64
	delivered                     deliveries
}

func newWindow() *window { return &window{grantedCredit: initialWindow} }

// withholdCredit stores flow-control credit from the receiver, to be released to the sender later.
func (w *window) withholdCredit(credit int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.withheldCredit += credit
}

// recordDelivery records that the sender's bytes of DATA frames have been forwarded, and reports
// whether the sender is due more flow-control credit.
func (w *window) recordDelivery(data int64) (due bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.delivered.add(data)
	w.grantedCredit -= data
	return w.dueCredit() > 0
}

// releaseDueCredit returns the flow-control credit to give to the sender now, which may be 0, and
// counts it as granted.
func (w *window) releaseDueCredit() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.delivered.advancePeriod()
	credit := w.dueCredit()
	w.grantedCredit += credit
	w.withheldCredit -= credit
	return credit
}

// dueCredit returns the flow-control credit that can be released. It is 0 until a quarter of the window
// is free, so that small messages do not cost a window update each.
func (w *window) dueCredit() int64 {
	size := min(max(w.delivered.sum(), initialWindow), frames.MaxWindow)
	if free := size - w.grantedCredit; free >= size/4 {
		return min(free, w.withheldCredit, frames.MaxWindow)
	}
	return 0
}
