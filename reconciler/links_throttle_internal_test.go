package reconciler

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/reconciler/internal/slot"
)

func TestOnlyTheDriverOfAHubPausesBetweenPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for links, want := range map[int]time.Duration{minThrottledLinks - 1: 0, 1500: 150 * time.Millisecond, 100_000: maxThrottleDelay} {
			p := passThrottle{linkCount: links}
			if first, other, second := p.wait(slot.Links), p.wait(slot.Routes), p.wait(slot.Links); first != 0 || other != 0 || second != want {
				t.Errorf("%d links: waits of %v, %v and %v", links, first, other, second)
			}
			if <-time.After(want); p.wait(slot.Links) != 0 {
				t.Errorf("%d links: the pause does not end", links)
			}
			if p.recordPlan(linkPlan{deletes: []string{"old"}}, nil); p.wait(slot.Links) != 0 {
				t.Errorf("%d links: work beside plain dials waits", links)
			}
		}
	})
}
