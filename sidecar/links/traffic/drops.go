package traffic

import "time"

// dropsAreRecentFor is how long drops are reported as recent after the last one.
const dropsAreRecentFor = 5 * time.Minute

// recentDrops counts the messages that a neighbour's outboxes have dropped since they last dropped none
// for dropsAreRecentFor.
type recentDrops struct {
	total, recent uint64
	lastAt        time.Time
}

// record takes the total of all drops so far.
func (d *recentDrops) record(total uint64) {
	if total > d.total {
		*d = recentDrops{total: total, recent: d.count() + total - d.total, lastAt: time.Now()}
	}
}

func (d *recentDrops) count() uint64 {
	if time.Since(d.lastAt) >= dropsAreRecentFor {
		return 0
	}
	return d.recent
}
