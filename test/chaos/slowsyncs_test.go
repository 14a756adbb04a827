//go:build chaos

package chaos_test

import (
	"cmp"
	"errors"
	"flag"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

var withSlowSyncs = flag.Bool("chaos.slow", true, "add slow syncs to the other faults")

// slowSyncs is a kind of slow disks. Each sync of its victims takes longer, by a time up to maxDelay.
type slowSyncs struct {
	name               string
	victims            int
	leader             bool
	minDelay, maxDelay time.Duration
}

func slowSyncKinds() []slowSyncs {
	const ms = time.Millisecond
	return []slowSyncs{
		{name: "slow syncs", victims: 1, minDelay: 200 * ms, maxDelay: 1000 * ms},
		{name: "slow syncs of two", victims: 2, minDelay: 200 * ms, maxDelay: 1000 * ms},
		{name: "slow syncs of the leader", victims: 1, leader: true, minDelay: 200 * ms, maxDelay: 2000 * ms},
		{name: "slow syncs of all", victims: size, minDelay: 50 * ms, maxDelay: 250 * ms},
	}
}

// addSlowSyncs adds slow syncs to the steps of a run, one kind at a time and whatever else happens then.
// They have a generator of their own, so that a seed keeps its other steps. They end before a step that
// settles, since a cluster with slow disks is not well.
func addSlowSyncs(steps []step, random *rand.Rand, d time.Duration) []step {
	kinds := slices.DeleteFunc(slowSyncKinds(), func(k slowSyncs) bool { return !strings.Contains(k.name, *only) })
	if len(kinds) == 0 {
		return steps
	}
	between := func(least, most time.Duration) time.Duration {
		return (least + time.Duration(random.Int64N(int64(most-least)))).Truncate(time.Millisecond)
	}
	var added []step
	for at := between(0, 5*time.Second); at < d; at += between(time.Second, 10*time.Second) {
		kind, end := kinds[random.IntN(len(kinds))], min(at+between(3*time.Second, 15*time.Second), d)
		if i := slices.IndexFunc(steps, func(s step) bool { return s.settles && s.at >= at }); i >= 0 {
			end = min(end, steps[i].at)
		}
		h := &happening{order: random.Perm(size), lasts: end - at}
		h.fault = kind.fault(between(kind.minDelay, kind.maxDelay), h.lasts)
		added = append(added, step{at: at, begins: h}, step{at: end, ends: h})
		at = end
	}
	// Among steps of the same moment the added ones come first, so that an end precedes the step that settles.
	all := slices.Concat(added, steps)
	slices.SortStableFunc(all, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	return all
}

func (k slowSyncs) fault(delay, lasts time.Duration) fault {
	return fault{name: k.name, victims: k.victims, leader: k.leader, overlaps: true, begin: func(c *chaos, victims []*member) func() {
		c.t.Logf("%s: each sync of %s takes %v longer", time.Now().Format(clock), labels(victims), delay)
		for _, m := range victims {
			m.syncs.SetDelay(delay)
		}
		heal := sync.OnceFunc(func() {
			for _, m := range victims {
				m.syncs.SetDelay(0)
			}
		})
		// The end of another fault may wait for a join, and so hold up the step that ends this one.
		time.AfterFunc(lasts, heal)
		return heal
	}}
}

// startOnDisk starts a member's process so that its syncs can be slowed. A system that cannot intercept
// syncs still gets all other faults.
func (m *member) startOnDisk(cmd *exec.Cmd) error {
	if err := m.syncs.Start(cmd); !errors.Is(err, syncs.ErrUnsupported) {
		return err
	}
	return cmd.Start()
}

// delayedSyncs counts the slow syncs of the present members.
func (c *chaos) delayedSyncs() (count int64) {
	for _, m := range c.members {
		count += m.syncs.DelayedSyncs()
	}
	return count
}

func TestSlowSyncsLeaveASeedItsSteps(t *testing.T) {
	const d = 10 * time.Minute
	for seed := range uint64(50) {
		planned := plan(rand.New(rand.NewPCG(seed, 0)), d, faults())
		var others []step
		slow := 0 // faults with slow syncs that have begun and not ended
		for _, s := range addSlowSyncs(planned, rand.New(rand.NewPCG(seed, 1)), d) {
			switch {
			case s.begins != nil && s.begins.fault.overlaps:
				slow++
			case s.ends != nil && s.ends.fault.overlaps:
				slow--
			case s.settles && slow > 0:
				t.Fatalf("seed %d: syncs are slow at %v, when all replicas must be well", seed, s.at)
			default:
				others = append(others, s)
			}
		}
		if slow != 0 || !slices.Equal(others, planned) {
			t.Fatalf("seed %d: %d slow faults never end, or the other steps have changed", seed, slow)
		}
	}
}
