package server

import (
	"slices"
	"testing"
)

func TestMemoryIsReturnedOnceAfterEachBurst(t *testing.T) {
	var load allocation
	var total uint64
	var returned []int
	for interval, mib := range []uint64{20, 1, 900, 400, 50, 50, 40, 50, 1, 1} {
		if total += mib << 20; load.subsided(total) {
			returned = append(returned, interval)
		}
	}
	if !slices.Equal(returned, []int{4, 8}) {
		t.Errorf("memory was returned after the intervals %v", returned)
	}
}
