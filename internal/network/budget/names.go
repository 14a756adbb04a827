package budget

// The memory costs, in bytes, of the program and of each node, name and route. They are those of a
// leader, which also remembers the routes installed on each node. "make memory" checks them under real
// limits.
const (
	// programMemory is the memory that the program's code and an empty replica use.
	programMemory = 40 << 20
	nodeMemory    = 72 << 10
	nameMemory    = 3 << 10
	routeMemory   = 64
	// minNames is the number of names that is always allowed, so that a fleet with too many nodes still
	// works in part.
	minNames = 500
)

// Names returns how many announced names fit into a memory limit in bytes, given the number of nodes
// and the routes per name. A third of the memory stays free for garbage, and for the route lists that
// nodes send.
func Names(memory int64, nodes, routesPerName int) int {
	left := (memory-programMemory)/3*2 - int64(nodes)*nodeMemory
	return int(max(minNames, left/(nameMemory+int64(routesPerName)*routeMemory)))
}
