package load_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// changePeriod is the time between two changes during a failover. A follower of etcd drops a put that it
// has passed to a dead leader, and a caller that waited for that one would measure its own timeout.
const changePeriod = 10 * time.Millisecond

// firstChange returns when the first change succeeded, and false if none did in time. It begins a change at
// each member in every changePeriod, and gives none up, so neither a timeout nor a pause adds to the result.
func firstChange(ctx context.Context, within time.Duration, members ...mutator) (time.Time, bool) {
	var changing sync.WaitGroup
	defer changing.Wait()
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	answered := make(chan time.Time, 1)
	for ticks := time.Tick(changePeriod); ; {
		for _, change := range members {
			changing.Go(func() {
				if change(ctx, 0, newValue()) != nil {
					return
				}
				select {
				case answered <- time.Now():
				default:
				}
			})
		}
		select {
		case first := <-answered:
			return first, true
		case <-ticks:
		case <-ctx.Done():
			return time.Time{}, false
		}
	}
}

// newValue returns a value that no earlier change had, so that no system can answer without writing it.
func newValue() []byte { return fmt.Appendf(nil, "%0*x", valueBytes, rand.Uint64()) }
