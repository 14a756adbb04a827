package budget

// These figures are those of a leader, which also remembers the routes that each node holds.
// "make memory" checks them under real limits.
const (
	// programMemory is what the program's own code and an empty replica take.
	programMemory = 40 << 20
	nodeMemory    = 72 << 10
	nameMemory    = 3 << 10
	routeMemory   = 64
	// minNames are allowed in any case, so that a fleet with too many nodes still works in part.
	minNames = 500
)

// Names returns for how many names a limit of memory is enough, if each has so many routes.
// A third of the memory stays free for garbage, and for the lists that nodes send.
func Names(memory int64, nodes, routesPerName int) int {
	left := (memory-programMemory)/3*2 - int64(nodes)*nodeMemory
	return int(max(minNames, left/(nameMemory+int64(routesPerName)*routeMemory)))
}
