package budget

import "testing"

func TestNodesAndRoutesLeaveLessCapacityForNames(t *testing.T) {
	const memory = 256 << 20
	alone, nodes, routes := Names(memory, 0, 0), Names(memory, 1000, 0), Names(memory, 1000, 100)
	if alone <= nodes || nodes <= routes || routes <= minNames {
		t.Errorf("%d names alone, %d with nodes, and %d with routes too", alone, nodes, routes)
	}
	if full := Names(memory, 10000, 100); full != minNames {
		t.Errorf("%d names when the nodes take all memory", full)
	}
}
