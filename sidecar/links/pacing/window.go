package pacing

import (
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

const (
	// initialWindow is HTTP/2's initial flow-control window. A sender may always be ahead by that many bytes.
	initialWindow = frames.InitialWindow
	// period is the interval over which a sender's delivered bytes are counted. Its flow-control window
	// equals the bytes delivered in the current and the previous period, so the window can grow even if
	// a round trip takes up to two periods.
	period = time.Second
	// fastBytes is how much a sender must deliver in two periods to count as fast. That needs at least 4 Mbit/s.
	fastBytes = 1 << 20
)

// window decides how much of the receiver's flow-control credit is released to a sender.
type window struct {
	limit int64

	mu sync.Mutex
	// grantedCredit is the sender's flow-control credit in bytes, including what it has spent on data
	// still in flight. withheldCredit is the credit from the receiver that has not been released to the
	// sender yet.
	grantedCredit, withheldCredit int64
	// periodBeganAt is the start of the current period. The two counters below count delivered bytes.
	periodBeganAt                           time.Time
	currentPeriodBytes, previousPeriodBytes int64
}

func newWindow(limit int64) *window {
	return &window{limit: limit, grantedCredit: initialWindow, periodBeganAt: time.Now()}
}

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
	w.advancePeriod()
	w.grantedCredit -= data
	w.currentPeriodBytes += data
	return w.dueCredit() > 0
}

// isSenderFast reports whether the sender has delivered fastBytes in the last two periods.
func (w *window) isSenderFast() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.currentPeriodBytes+w.previousPeriodBytes >= fastBytes
}

// releaseDueCredit returns the flow-control credit to give to the sender now, which may be 0, and
// counts it as granted.
func (w *window) releaseDueCredit() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advancePeriod()
	credit := w.dueCredit()
	w.grantedCredit += credit
	w.withheldCredit -= credit
	return credit
}

// dueCredit returns the flow-control credit that can be released. It is 0 until a quarter of the window
// is free, so that small messages do not cost a window update each.
func (w *window) dueCredit() int64 {
	size := min(max(w.currentPeriodBytes+w.previousPeriodBytes, initialWindow), w.limit)
	if free := size - w.grantedCredit; free >= size/4 {
		return min(free, w.withheldCredit, frames.MaxWindow)
	}
	return 0
}

// advancePeriod begins a new period if the present one is over.
func (w *window) advancePeriod() {
	switch age := time.Since(w.periodBeganAt); {
	case age >= 2*period:
		w.periodBeganAt, w.currentPeriodBytes, w.previousPeriodBytes = time.Now(), 0, 0
	case age >= period:
		w.periodBeganAt, w.currentPeriodBytes, w.previousPeriodBytes = w.periodBeganAt.Add(period), 0, w.currentPeriodBytes
	}
}
