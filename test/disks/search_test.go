//go:build disks

package disks_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestSearch draws damages and cuts of the power from a seed, and runs them after the aimed cases.
func TestSearch(t *testing.T) {
	if *seed == 0 {
		*seed = 2 + rand.Uint64N(1<<32)
	}
	t.Logf("seed %d", *seed)
	r := newRunner(t, *seed, fmt.Sprintf("-disks.seed %d -disks.damages %d -disks.cuts %d", *seed, *damages, *cuts))
	cases := aimedCases()
	for i := 1; i <= max(*damages, *cuts); i++ {
		if name := fmt.Sprint("damage-", i); i <= *damages {
			cases = append(cases, drawDamage(name, r.randomFor(name)))
		}
		if name := fmt.Sprint("cut-", i); i <= *cuts {
			cases = append(cases, drawCut(name, r.randomFor(name)))
		}
	}
	r.run(cases)
}
