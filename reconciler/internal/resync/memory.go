package resync

import "github.com/slim-cp/slim-cp/fsm"

// These figures are rough. "make memory" checks them under real limits.
const (
	// maxBudget is the budget of replicas without a limit of memory, and minBudget the least under a limit.
	maxBudget, minBudget = 32 << 20, 2 << 20
	// treeBytes is what each group takes in the tree of each other group.
	treeBytes = 140

	// ConnectionListBytes is what a list of connections takes.
	ConnectionListBytes = 64 << 10
	// EncodedRouteBytes is what a route takes in a full state, with the copies on the way to the node.
	EncodedRouteBytes = 400
	// AckedRouteBytes is what a route takes in a whole acknowledgement, once that is decoded and indexed.
	AckedRouteBytes = 1000
	// BriefRouteBytes is what a route takes once it is decoded from a brief list.
	BriefRouteBytes = 700
	// wholeRouteBytes includes the settings of the route's connection, which a whole list repeats each time.
	wholeRouteBytes = 1500
)

// Budget returns the bytes that requests under way may take. Names may fill two thirds of the smallest
// replica's memory (protocol A12). The last third is for the trees, for these requests, for the slow ones among
// them, and for their garbage.
func Budget(view *fsm.View) int {
	limit, _ := view.NameLimit()
	if limit.GetMemoryBytes() == 0 {
		return maxBudget
	}
	trees := int64(view.GroupCount()) * int64(view.GroupCount()) * treeBytes
	return int(min(max((limit.GetMemoryBytes()/3-trees)/8, minBudget), maxBudget))
}

// WholeListBytes estimates a route list from which nothing is left out. A node lists a name once for each peer
// that offers it, and at worst all do.
func WholeListBytes(view *fsm.View, group string) int {
	peers := 1
	if record, ok := view.Group(group); ok {
		peers = max(peers, record.Present-1)
	}
	return view.NameCount() * peers * wholeRouteBytes
}
