package budget

import (
	"runtime/debug"
	"testing"
)

func TestLeastMemory(t *testing.T) {
	const heap = 1 << 40
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(heap))
	for _, c := range []struct {
		variable    string
		group, want int64
	}{{"", 0, 0}, {"", 2 * heap, 2 * heap}, {"1TiB", 0, heap}, {"1TiB", 2 * heap, heap}, {"1TiB", heap / 2, heap / 2}} {
		t.Setenv("GOMEMLIMIT", c.variable)
		if got := (Limits{Memory: c.group}).LeastMemory(); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
