package diagnose

import "testing"

func TestRedialAfter(t *testing.T) {
	for failures, want := range map[uint32]int{0: 1, 1: 1, 2: 2, 3: 4, 6: 32, 7: 60, 1 << 31: 60} {
		if got := redialAfter(failures); got.Seconds() != float64(want) {
			t.Errorf("after %d failures %v, want %d s", failures, got, want)
		}
	}
}
