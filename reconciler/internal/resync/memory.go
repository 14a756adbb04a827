package resync

import "github.com/slim-cp/slim-cp/fsm"

// These sizes in bytes are rough. "make memory" checks them under real limits.
const (
	// maxBudget is the budget of replicas without a limit of memory, and minBudget the least under a limit.
	maxBudget, minBudget = 32 << 20, 2 << 20
	// treeBytes is the memory that one group takes in the routing tree of another group.
	treeBytes = 140

	// ConnectionListBytes is the memory that a decoded connection list takes.
	ConnectionListBytes = 64 << 10
	// EncodedRouteBytes is the memory that a route takes in a full state, with its copies on the path
	// to the node.
	EncodedRouteBytes = 400
	// AckedRouteBytes is the memory that a route takes in a node's unshortened acknowledgement, once
	// that is decoded and indexed.
	AckedRouteBytes = 1000
	// BriefRouteBytes is the memory that a decoded route takes, if it comes from a shortened route list
	// without the settings of connections.
	BriefRouteBytes = 700
	// wholeRouteBytes is the memory that a decoded route takes, if it comes from an unshortened list,
	// which repeats the connection's settings with each route.
	wholeRouteBytes = 1500
)

// MemoryBudget returns the bytes that the route lists and full states under way may take. Names may
// fill two thirds of the smallest replica's memory (protocol A12). The last third is shared by the
// routing trees, this budget, the second budget for slow requests, and the garbage that requests leave.
func MemoryBudget(view *fsm.View) int {
	limit, _ := view.NameLimit()
	if limit.GetMemoryBytes() == 0 {
		return maxBudget
	}
	trees := int64(view.GroupCount()) * int64(view.GroupCount()) * treeBytes
	return int(min(max((limit.GetMemoryBytes()/3-trees)/8, minBudget), maxBudget))
}

// FullRouteListBytes estimates the memory of the unshortened route list of a node in a group. A node
// lists a name once for each peer through which it can reach that name, and at worst that is every
// peer.
func FullRouteListBytes(view *fsm.View, group string) int {
	peers := 1
	if record, ok := view.Group(group); ok {
		peers = max(peers, record.Present-1)
	}
	return view.NameCount() * peers * wholeRouteBytes
}
