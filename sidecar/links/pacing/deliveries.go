package pacing

import "time"

const (
	// period is the interval over which a sender's delivered bytes are counted.
	period = time.Second
	// fastBytes is how much a sender must deliver in two periods to count as fast. That needs at least 4 Mbit/s.
	fastBytes = 1 << 20
)

// deliveries counts the bytes that one sender has delivered in the current and the previous period.
type deliveries struct {
	periodBeganAt     time.Time
	current, previous int64
}

func (d *deliveries) add(bytes int64) {
	d.advancePeriod()
	d.current += bytes
}

func (d *deliveries) sum() int64 { return d.current + d.previous }

// readSize returns how many bytes to read from the sender at once.
func (d *deliveries) readSize() int {
	if d.sum() >= fastBytes {
		return readBytes
	}
	return slowReadBytes
}

// advancePeriod begins a new period if the present one is over.
func (d *deliveries) advancePeriod() {
	switch age := time.Since(d.periodBeganAt); {
	case age >= 2*period:
		*d = deliveries{periodBeganAt: time.Now()}
	case age >= period:
		*d = deliveries{periodBeganAt: d.periodBeganAt.Add(period), previous: d.current}
	}
}
