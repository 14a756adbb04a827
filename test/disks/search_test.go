//go:build disks

package disks_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestSearch draws cases of each kind from a seed, and runs them after the aimed cases.
func TestSearch(t *testing.T) {
	if *seed == 0 {
		*seed = 2 + rand.Uint64N(1<<32)
	}
	t.Logf("seed %d", *seed)
	kinds := []struct {
		name  string
		count int
		draw  func(name string, random *rand.Rand) testCase
	}{
		{"damage", *damages, drawDamage},
		{"cut", *cuts, drawCut},
		{"volume", *volumeCases, drawVolume},
		{"repair", *repairCases, drawSecondFault},
		{"hang", *hangCases, hangsInTurn()},
		{"device", *deviceCases, deviceFlipsInTurn()},
	}
	flags, most := fmt.Sprint("-disks.seed ", *seed), 0
	for _, kind := range kinds {
		flags += fmt.Sprintf(" -disks.%ss %d", kind.name, kind.count)
		most = max(most, kind.count)
	}
	r := newRunner(t, *seed, flags)
	cases := aimedCases()
	for i := 1; i <= most; i++ {
		for _, kind := range kinds {
			if name := fmt.Sprint(kind.name, "-", i); i <= kind.count {
				cases = append(cases, kind.draw(name, r.randomFor(name)))
			}
		}
	}
	r.run(cases)
}

// inTurn returns a function that returns one element after the other, and then begins again. A kind with
// few cases uses it, so that a search misses none.
func inTurn[T any](list []T) func() T {
	turn := -1
	return func() T {
		turn++
		return list[turn%len(list)]
	}
}
