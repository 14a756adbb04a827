package peers

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/health"
)

// A leader is missed that is heard, and could not be called, for 5 s without a break.
func TestMissedLeader(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	type check struct {
		after    time.Duration // the one before
		leader   string
		silent   time.Duration
		callable bool
	}
	ticks := func(count int, l check) []check {
		looks := make([]check, count)
		for i := range looks {
			looks[i] = l
			looks[i].after = probeTick
		}
		return looks
	}
	missing := check{leader: "a"}
	for name, c := range map[string]struct {
		looks  []check
		missed bool
	}{
		"heard, and not called":               {ticks(6, missing), true},
		"for a moment":                        {ticks(5, missing), false},
		"called":                              {ticks(10, check{leader: "a", callable: true}), false},
		"called once in between":              {append(append(ticks(5, missing), ticks(1, check{leader: "a", callable: true})...), ticks(4, missing)...), false},
		"called since":                        {append(ticks(6, missing), ticks(1, check{leader: "a", callable: true})...), false},
		"not heard":                           {ticks(10, check{leader: "a", silent: health.MaxContact}), false},
		"nobody leads":                        {ticks(10, check{}), false},
		"this one leads":                      {ticks(10, check{leader: "own"}), false},
		"two leaders":                         {append(ticks(5, missing), ticks(4, check{leader: "b"})...), false},
		"this process stood still in between": {append(append(ticks(2, missing), check{after: 10 * time.Second, leader: "a"}), ticks(4, missing)...), false},
	} {
		now, missed := start, (*string)(nil)
		watch := newMissTimer("own", now)
		for _, l := range c.looks {
			now = now.Add(l.after)
			missed = watch.unreachableLeader(now, l.leader, now.Add(-l.silent), func(string) bool { return l.callable })
		}
		if (missed != nil) != c.missed {
			t.Errorf("%s: missed is %v", name, missed != nil)
		}
	}
}

// A replica misses one leader, and no other.
func TestMissesIsOfOneLeader(t *testing.T) {
	var watch Reachability
	misses := func(leader string) bool { _, isMissed := watch.MissedSince(leader); return isMissed }
	if misses("a") {
		t.Error("missed before anything is known")
	}
	watch.missed.Store(&unreachableLeader{id: "a"})
	if !misses("a") || misses("b") {
		t.Errorf("misses a: %v, misses b: %v", misses("a"), misses("b"))
	}
}
