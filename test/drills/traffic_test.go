//go:build drills

package drills_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

const (
	// underWay is how long a message may take before it counts as missing.
	underWay = 1500 * time.Millisecond
	// recovered is the time without a loss that ends an outage.
	recovered = 4 * time.Second
)

// traffic is what the applications of a lab have reported.
type traffic struct {
	mu    sync.Mutex // guards what the following fields hold
	apps  []*app
	flows map[string]*flow // by "FROM>TO"
}

type app struct {
	*process.Process
	read int // lines
}

// flow holds the messages from one application to another, by their numbers.
type flow []message

type message struct {
	sent, arrived time.Time
	copies        int
}

// update reads what the applications have reported since the last call.
func (t *traffic) update() {
	for _, a := range t.apps {
		lines := a.Lines()
		for _, line := range lines[a.read:] {
			var event, name string
			var number int
			var micros int64
			if _, err := fmt.Sscan(line.Text, &event, &name, &number, &micros); err != nil || t.flows[name] == nil {
				continue // the library logs, too
			}
			f := t.flows[name]
			for len(*f) <= number {
				*f = append(*f, message{})
			}
			if m := &(*f)[number]; event == "sent" {
				m.sent = time.UnixMicro(micros)
			} else if m.copies++; m.copies == 1 {
				m.arrived = time.UnixMicro(micros)
			}
		}
		a.read = len(lines)
	}
}

// flowing reports whether every flow has sent messages in a period, and all have arrived.
func (t *traffic) flowing(from, to time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.update()
	for _, f := range t.flows {
		sent := f.between(from, to)
		if len(sent) == 0 || slices.ContainsFunc(sent, func(m message) bool { return m.copies == 0 }) {
			return false
		}
	}
	return true
}

// steady reports whether messages have been flowing for so long.
func (t *traffic) steady(period time.Duration) bool {
	end := time.Now().Add(-underWay)
	return t.flowing(end.Add(-period), end)
}

func (f flow) between(from, to time.Time) flow {
	return slices.DeleteFunc(slices.Clone(f), func(m message) bool { return m.sent.Before(from) || m.sent.After(to) })
}

// cost is what a fault did to the messages.
type cost struct {
	sent, lost, duplicated int
	// late counts the messages that were lost after the outage had ended.
	late int
	// gaps holds the longest time without an arrival of each flow, the shortest first.
	gaps []time.Duration
	// losing is the time from the first lost message to the last. It shows a stale route,
	// which loses every second message and makes no gap.
	losing time.Duration
}

// measure judges the messages that were sent in a period. The fault had done all that it
// does at the time over.
func (t *traffic) measure(from, over, to time.Time) (c cost) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var losses []time.Time
	for _, f := range t.flows {
		arrivals := []time.Time{from, to}
		for _, m := range f.between(from, to) {
			c.sent++
			c.duplicated += max(m.copies-1, 0)
			if m.copies == 0 {
				losses = append(losses, m.sent)
			} else {
				arrivals = append(arrivals, m.arrived)
			}
		}
		slices.SortFunc(arrivals, time.Time.Compare)
		var gap time.Duration
		for i, arrival := range arrivals[1:] {
			gap = max(gap, arrival.Sub(arrivals[i]))
		}
		c.gaps = append(c.gaps, gap)
	}
	slices.Sort(c.gaps)
	slices.SortFunc(losses, time.Time.Compare)
	c.lost = len(losses)
	for i := 1; i < len(losses); i++ {
		c.losing = losses[i].Sub(losses[0])
		if c.late > 0 || min(losses[i].Sub(losses[i-1]), losses[i].Sub(over)) > recovered {
			c.late++
		}
	}
	return c
}

func (c cost) gap() time.Duration { return slices.Max(c.gaps) }

// The drills are only as good as their arithmetic.
func TestMeasure(t *testing.T) {
	start := time.Now()
	second := func(n int) time.Time { return start.Add(time.Duration(n) * time.Second) }
	var f flow
	for i, copies := range "1100012111110101" {
		f = append(f, message{sent: second(i), arrived: second(i), copies: int(copies - '0')})
	}
	c := (&traffic{flows: map[string]*flow{"a>b": &f}}).measure(start, start, second(len(f)))
	if got, want := fmt.Sprintf("%+v", c), fmt.Sprintf("%+v", cost{16, 5, 1, 2, []time.Duration{4 * time.Second}, 12 * time.Second}); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
